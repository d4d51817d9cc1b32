import { test } from "uvu";
import { launchFirefox } from "../../../harness/firefox.ts";
import { closeAll, closedAfterwards } from "./rig.ts";
import { testSteadiness } from "./steadiness.ts";

let firefox: Awaited<ReturnType<typeof launchFirefox>>;
test.before(async () => {
  firefox = await launchFirefox();
});
test.after(() => firefox.close());
test.after.each(closeAll);

testSteadiness(test, async (url, hash) => closedAfterwards(await firefox.open(url + hash)));

test.run();
