// An error of `open` that blames a setting names its variable, if and only if the setting came from one.
import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../../mod.ts";
import { rejection } from "../../harness/rejection.ts";
import { closeAll, clusterOf, newDirectory, opened, openedHere, withVariables } from "./support.ts";

test.after(closeAll);

test("the message gains the variable, and keeps its code and data", async () => {
  const file = newDirectory();
  writeFileSync(file, "");
  const taken = (await openedHere({ data: newDirectory(), listen: 0 })).node.url;
  for (const [variable, option, value] of [
    ["VIEWSTAMP_SUSPECT_MS", "suspectMs", "5s"],
    ["VIEWSTAMP_HEARTBEAT_MS", "heartbeatMs", 400],
    ["VIEWSTAMP_ID", "id", "a b"],
    ["VIEWSTAMP_CLUSTER", "cluster", "nowhere"],
    ["VIEWSTAMP_LISTEN", "listen", "nowhere"],
    ["VIEWSTAMP_LISTEN", "listen", taken],
    ["VIEWSTAMP_DATA", "data", file],
    ["VIEWSTAMP_LISTEN", "listen", "http://no-port"],
  ]) {
    const failure = (given) => rejection(open({ data: newDirectory(), thread: false, observer() {}, [option]: given }));
    const failures = async () => [await failure(undefined), await failure(value)];
    const [byVariable, byOption] = await withVariables({ [variable]: String(value) }, failures);
    assert.is(byVariable.message, `${byOption.message} (the environment sets ${variable})`);
    assert.equal([byVariable.code, byVariable.data], [byOption.code, byOption.data]);
  }
});

test("the error names only the variables that it depends on", async () => {
  const data = newDirectory();
  await (await openedHere({ data })).close();
  const listen = (await openedHere({ data: newDirectory(), listen: 0 })).node.url;
  const [leftOut, busy] = await withVariables({ VIEWSTAMP_CLUSTER: `a=${(await clusterOf("a")).a}` }, async () => [
    await rejection(openedHere({ data })),
    await rejection(opened({ data: newDirectory(), id: "a", listen })),
  ]);
  assert.match(leftOut.message, /is not in cluster.*the environment sets VIEWSTAMP_CLUSTER/);
  assert.is(busy.code, "AddressInUse");
  assert.not.match(busy.message, "VIEWSTAMP_");
});

test.run();
