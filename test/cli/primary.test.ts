// `viewstamp primary move`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onPacedClock } from "../harness/paced-clock.ts";
import { cleanUp, freeUrl, startNode, viewstamp } from "./support.ts";

onPacedClock(test);

test("the command moves the primary to the given member or to any backup, and refuses an unknown node", async () => {
  const cluster = `a=${await freeUrl()},b=${await freeUrl()},c=${await freeUrl()}`;
  await Promise.all(["a", "b", "c"].map((id) => startNode({ id, cluster })));
  const run = (...args: string[]) => viewstamp(...args, "--cluster", cluster);

  assert.is((await run("put", "key", "before")).code, 0);
  assert.is((await run("primary", "move", "c")).out.trim(), "view 2: primary c");
  const { vid, primary } = JSON.parse((await run("primary", "move", "--json")).out);
  assert.equal([vid, primary === "c"], [3, false]);
  const refused = await run("primary", "move", "z");
  assert.ok(refused.code !== 0);
  assert.match(refused.err, "z is not a member");
  assert.is((await run("get", "key")).out.trim(), "before");
});

test.after(cleanUp);

test.run();
