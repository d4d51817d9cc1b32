// `viewstamp status` where only one backup can be reached, as through a tunnel or a balancer.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { memoryStorage, startReplica } from "../../mod.ts";
import { askCluster, askWithRelay } from "../../src/cli/ask-cluster.ts";
import { reportLines } from "../../src/cli/output/status-report.ts";
import { makeStyle } from "../../src/cli/output/terminal.ts";
import { verifyStates } from "../../src/cli/verify-states.ts";
import { kv } from "../../src/entry/kv.ts";
import type { Transport } from "../../src/kernel/protocol/transport.ts";
import { memory } from "../../transports/memory.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";

const TIMEOUT_MS = 20_000;

onPacedClock(test);

test("a cluster behind a tunnel counts as serving only if its primary says so by relay", async () => {
  const network = memory();
  const routed = (route: (url: string) => string): Transport => ({
    dial: (url, handler) => network.dial(route(url), handler),
    listen: (...all) => network.listen(...all),
  });
  let canRelay = true;
  const inside = routed((url) => (canRelay ? url : "memory://wall"));
  const cluster = { a: "memory://a", b: "memory://b" };
  const start = (id: string) =>
    startReplica({ id, cluster, machine: kv, storage: memoryStorage(), transport: inside, suspectMs: 2000 });
  const [a, b] = await Promise.all([start("a"), start("b")]);
  try {
    const direct = await until("the cluster serves", async () => {
      const { report } = await askCluster([{ id: "a", url: cluster.a }], { transport: inside }, TIMEOUT_MS);
      return report.problems.length === 0 && report;
    });
    const backup = direct.primary === "a" ? "b" : "a";
    const transport = routed((url) => (url === "memory://tunnel" ? cluster[backup] : "memory://wall"));
    const ask = () => askWithRelay([{ id: undefined, url: "memory://tunnel" }], { transport }, TIMEOUT_MS);

    const { report, code } = await ask();
    assert.equal([code, report.serving, report.problems], [0, true, ["a: unreachable", "b: unreachable"]]);
    assert.equal(Object.keys(report), Object.keys(direct));
    assert.equal(reportLines(report, makeStyle(false)).slice(0, 2), [
      `view ${direct.vid}: members a b, primary ${direct.primary}, serving`,
      `reached ${backup} at memory://tunnel; not reached from here: a at memory://a, b at memory://b`,
    ]);
    const refusal = await verifyStates(report, { cluster: [], transport }, TIMEOUT_MS).catch((error) => error);
    assert.equal([refusal.code, /own address was not reached/.test(refusal.message)], ["NoQuorum", true]);

    canRelay = false;
    assert.is((await ask()).report.serving, false);
  } finally {
    await Promise.all([a.stop(), b.stop()]);
  }
});

test.run();
