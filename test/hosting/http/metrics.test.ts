// The measurements behind the metrics, their text, and the files that refer to them by name.
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { metricsOf } from "../../../src/hosting/http/metrics.ts";
import { prometheusText } from "../../../src/hosting/http/prometheus.ts";
import type { NodeStatus } from "../../../src/kernel/protocol/client-messages.ts";
import { Metrics } from "../../../src/kernel/replica/metrics.ts";
import { Readiness } from "../../../src/kernel/replica/readiness.ts";
import type { CoreEvent, Effect } from "../../../src/kernel/rsm/events.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Cluster, fullMetrics, seriesOf } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const turn: CoreEvent = { type: "iterationEnd" };
const newView = [{ type: "happened", what: { event: "view" } }] as Effect[];
const primary = (end: number, commit: number) => ({ tickMs: 20, log: { end }, commit, activeVid: 1 });

test("commit latency counts each entry from its own append, on the primary only and within one view", () => {
  const metrics = new Metrics();
  metrics.stepped(primary(100, 100), turn, newView, 0);
  metrics.stepped(primary(102, 100), turn, [], 10);
  metrics.stepped(primary(103, 100), turn, [], 14);
  metrics.stepped(primary(104, 103), turn, [], 15);
  assert.is(metrics.uncommittedSince, 15);
  metrics.stepped(primary(104, 103), turn, newView, 500);
  metrics.stepped({ ...primary(105, 104), activeVid: undefined }, turn, [], 600);
  metrics.stepped({ ...primary(105, 105), activeVid: undefined }, turn, [], 700);
  const { count, sumMs, buckets } = metrics.commitLatency;
  assert.equal([count, sumMs, metrics.viewChanges, metrics.uncommittedSince], [3, 11, 1, undefined]);
  assert.equal(buckets.slice(1, 5).flat(), [0.5, 0, 1, 1, 2.5, 1, 5, 3]);
});

test("the wait for a commit counts from the oldest uncommitted entry, or from the last commit if that is later", () => {
  const metrics = new Metrics();
  const since = (end: number, commit: number, now: number) => {
    metrics.stepped(primary(end, commit), turn, [], now);
    return metrics.uncommittedSince;
  };
  assert.equal([since(1, 0, 100), since(2, 0, 200), since(3, 1, 800), since(4, 2, 1_300)], [100, 100, 800, 1_300]);
  assert.equal([since(5, 2, 2_000), since(6, 2, 9_000)], [1_300, 1_300], "appends alone are no progress");
  assert.equal([since(6, 6, 9_500), since(7, 6, 20_000)], [undefined, 20_000]);
});

test("refusals by the core and in handshakes share their codes", () => {
  const metrics = new Metrics();
  metrics.stepped(
    primary(0, 0),
    turn,
    [{ type: "answer", message: { type: "declined", code: "OVERLOADED" } }] as Effect[],
    0,
  );
  metrics.refused("Overloaded");
  metrics.refused("WrongCluster");
  assert.equal([...metrics.refusals].filter(([, count]) => count > 0).flat(), ["OVERLOADED", 2, "WRONG_CLUSTER", 1]);
});

test("a backup that hears its primary is not ready if that one is impaired, writes are stuck, or it stops", () => {
  const members = ["a", "b", "c"].map((id) => ({ id, incarnation: "1", url: "" }));
  const status = { id: "b", role: "backup", active: true, primary: "a", members } as unknown as NodeStatus;
  const readiness = new Readiness({ heartbeatMs: 100, suspectMs: 500, minCopies: 2 });
  const heartbeat = (impaired: boolean) =>
    readiness.stepped(
      { type: "message", from: members[0], message: { type: "heartbeat", impaired } } as CoreEvent,
      1_000,
    );
  readiness.stepped({ type: "linkUp", peer: members[0]! }, 0);
  heartbeat(true);
  assert.match(readiness.obstacle(status, undefined, 1_000)!, /primary "a" cannot/);
  heartbeat(false);
  assert.is(readiness.obstacle(status, 400, 1_000), undefined);
  assert.match(readiness.obstacle(status, 399, 1_000)!, "not being committed");
  assert.match(readiness.obstacle({ ...status, active: false }, undefined, 1_000)!, "view change");
  assert.match(readiness.obstacle({ ...status, role: "learner" }, undefined, 1_000)!, "not a member");
  readiness.stepped({ type: "stop" }, 1_000);
  assert.match(readiness.obstacle(status, undefined, 1_000)!, "stopping");
});

test("a machine's own gauges cannot break the page", async () => {
  const status = await (await Cluster.ready(["a"])).replicas.get("a")!.status();
  const gauges = [
    { name: 'm"\\\n.size', value: 1, limit: 0 },
    { name: "m.twice", value: 1 },
    { name: "m.twice", value: 2, limit: Number.POSITIVE_INFINITY },
  ];
  const text = prometheusText(
    metricsOf({ status: { ...status, gauges }, metrics: new Metrics(), obstacle: undefined }),
  );
  assert.equal(text.match(/^viewstamp_usage.*/gm), [
    'viewstamp_usage{resource="m\\"\\\\\\n.size"} 1',
    'viewstamp_usage{resource="m.twice"} 2',
    'viewstamp_usage_limit{resource="m\\"\\\\\\n.size"} 0',
    'viewstamp_usage_limit{resource="m.twice"} +Inf',
    'viewstamp_usage_ratio{resource="m.twice"} 0',
  ]);
});

test("the reference lists exactly the metrics that a node has, and alerts and dashboard use no others", async () => {
  const text = await fullMetrics();
  const namesIn = (file: string) => [
    ...new Set(readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8").match(/\bviewstamp_\w+/g)),
  ];
  assert.equal(namesIn("docs/reference/metrics.md").sort(), [...text.match(/(?<=^# TYPE )\w+/gm)!].sort());
  const series = new Set(Object.keys(seriesOf(text)).map((name) => name.split("{")[0]));
  for (const file of ["alerts.yml", "grafana-dashboard.json"])
    assert.equal(
      namesIn(`examples/deploy/monitoring/${file}`).filter(
        (name) => !series.has(name) && !name.includes("_snapshot_schedule_"),
      ),
      [],
      file,
    );
});

test.run();
