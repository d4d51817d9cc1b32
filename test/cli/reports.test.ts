import { suite } from "uvu";
import * as assert from "uvu/assert";
import { eventJson, eventText } from "../../src/cli/output/event-log.ts";
import { reportLines } from "../../src/cli/output/status-report.ts";
import { makeStyle } from "../../src/cli/output/terminal.ts";
import type { NodeStatus } from "../../src/kernel/protocol/client-messages.ts";
import type { Member, View } from "../../src/kernel/protocol/view.ts";
import { type NodeAnswer, reportOf } from "../../src/services/app/cluster-report.ts";

function member(id: string): Member {
  return { id, incarnation: `${id}-1`, url: `ws://${id}:1` };
}

const view: View = {
  vid: 4,
  members: [member("a"), member("b")],
  acceptors: [member("a"), member("b"), member("c")],
  barred: ["d"],
  invited: [],
  primary: "b",
};

function status(id: string, changes: Partial<NodeStatus>): NodeStatus {
  const { vid, primary, members, acceptors, barred, invited } = view;
  const place = { viewstamp: { vid: 4, seqno: 90 }, commit: 89, applied: 88, hash: 1, sessions: 2 };
  return {
    ...{ id, incarnation: `${id}-1`, clusterId: "f00", runtime: "node 20.20.2", role: "backup", active: true },
    ...{
      vid,
      primary,
      members,
      acceptors,
      barred,
      invited,
      ...place,
      snapshotPauseMs: 0,
      restorePauseMs: 0,
      trouble: "",
      machines: [],
    },
    ...changes,
  };
}

function answer(id: string, changes: Partial<NodeStatus>): NodeAnswer {
  return { url: `ws://${id}:1`, id, status: status(id, changes), trouble: "", reason: "" };
}

const silent: NodeAnswer = {
  ...{ url: "ws://c:1", id: "c", status: undefined, trouble: "unreachable" },
  reason: "ws://c:1: connect ECONNREFUSED",
};
const plain = makeStyle(false);
const reports = suite("status");

reports("trusts the node with the newest view", () => {
  const stale = answer("a", { vid: 3, role: "primary", primary: "a" });
  const report = reportOf([stale, answer("b", { role: "primary" }), silent]);
  assert.ok(report.serving);
  assert.is(report.vid, 4);
  assert.is(report.primary, "b");
  assert.equal(report.members, ["a", "b"]);
  assert.not(reportOf([stale, answer("b", { role: "primary", active: false })]).serving);
});

reports("lists as problems only what needs an operator's attention", () => {
  const whole = { members: view.acceptors };
  const [a, b, c] = [answer("a", whole), answer("b", { ...whole, role: "primary" }), answer("c", whole)];
  const problems = (...nodes: NodeAnswer[]): readonly string[] => reportOf(nodes).problems;
  assert.equal(problems(a, b, c, answer("d", {})), [], "d is barred, so it is not missed");
  assert.equal(problems(answer("a", {}), answer("b", { role: "primary" }), answer("c", { active: false })), [
    "c: not in the view",
  ]);
  assert.equal(problems(a, b, silent), ["c: unreachable"]);
  assert.equal(problems(answer("a", { ...whole, trouble: "no snapshot can be taken" }), b, c), [
    "a: no snapshot can be taken",
  ]);
  assert.equal(problems(a, answer("b", { ...whole, role: "primary", active: false }), c), [
    "view 4: members a b c, primary b, not serving",
  ]);
  assert.equal(problems(silent), ["no node answers", "c: unreachable"]);
});

reports("has a headline, the anomalies, and a line for each node", () => {
  const nodes = [answer("a", { release: "0.13.0" }), answer("b", { role: "primary" }), silent];
  const lines = reportLines(reportOf(nodes), plain);
  assert.is(lines[0], "view 4: members a b, primary b, serving");
  assert.is(lines[1], "absent but still counted for majorities: c");
  assert.is(lines[2], "barred: d");
  assert.match(lines[5]!, /^a +backup +active +4 +4\.90 +89 +88 +2 +0\.13\.0 +node 20\.20\.2 +ws:\/\/a:1$/);
  assert.match(lines[7]!, /^c +- .* unreachable +ws:\/\/c:1$/);
  assert.is(lines[8], "c: ws://c:1: connect ECONNREFUSED", "why it cannot be reached");
});

reports("names the members' addresses that were not reached, and believes a primary that answers by relay", () => {
  const tunnel = { ...answer("a", {}), url: "ws://tunnel:9" };
  const nodes = [tunnel, { ...silent, id: "a", url: "ws://a:1" }, { ...silent, id: "b", url: "ws://b:1" }, silent];
  const reach = "reached a at ws://tunnel:9; not reached from here: a at ws://a:1, b at ws://b:1";
  const head = (relayed?: NodeStatus): string[] => reportLines(reportOf(nodes, relayed), plain).slice(0, 2);
  assert.equal(head(status("b", { role: "primary" })), ["view 4: members a b, primary b, serving", reach]);
  for (const relayed of [undefined, status("b", { role: "primary", active: false })])
    assert.equal(head(relayed), ["view 4: members a b, primary b, not serving", reach]);
});

reports("shows each machine's version, and the nodes that support a newer one", () => {
  const machines = (...able: number[]): NodeStatus["machines"] => [{ name: "stock", version: 1, able }];
  const nodes = [answer("a", { machines: machines(1) }), answer("b", { role: "primary", machines: machines(1, 2) })];
  const lines = reportLines(reportOf(nodes), plain);
  assert.is(lines[3], "machine stock: version 1, b supports version 2");
  assert.is(lines[4], "");
});

reports("says what to do if all nodes support a newer machine version but have not upgraded", () => {
  const machines: NodeStatus["machines"] = [{ name: "stock", version: 1, able: [1, 2] }];
  const lines = reportLines(reportOf([answer("a", { machines }), answer("b", { role: "primary", machines })]), plain);
  assert.is(lines[3], "machine stock: version 1, a supports version 2, b supports version 2");
  assert.match(lines[4]!, "the migration failed and the nodes' logs say why");
  const done = machines.map((one) => ({ ...one, version: 2 }));
  const after = reportLines(
    reportOf([answer("a", { machines: done }), answer("b", { role: "primary", machines: done })]),
    plain,
  );
  assert.not.match(after.join(), "migration");
});

reports("names the members that a new machine waits for", () => {
  const has = { pendingMachines: ["notes"] };
  const lineFor = (a: object, b: object) =>
    reportLines(reportOf([answer("a", a), answer("b", { role: "primary", ...b })]), plain)[3];
  assert.is(lineFor(has, {}), "machine notes: not added yet; restart b with it");
  assert.match(lineFor(has, has)!, "machine notes: not added yet; all members have it");
  assert.is(lineFor(has, { machines: [{ name: "notes", version: 1, able: [1] }] }), "machine notes: version 1");
});

reports("reports how long an unsliced state has paused a node", () => {
  const nodes = [
    answer("a", { snapshotPauseMs: 340.4, restorePauseMs: 12 }),
    answer("b", { role: "primary", snapshotPauseMs: 80, restorePauseMs: 510 }),
    answer("c", { snapshotPauseMs: 8, restorePauseMs: 7 }),
  ];
  assert.equal(reportLines(reportOf(nodes), plain).slice(-2), [
    "a: paused for 340 ms to take a snapshot",
    "b: paused for 80 ms to take a snapshot, and for 510 ms to restore a snapshot or test a migration",
  ]);
});

reports("says so when nothing is known", () => {
  assert.is(reportLines(reportOf([silent]), plain)[0], "no node answers");
  const alone = answer("a", { vid: 0, role: "none" });
  assert.match(reportLines(reportOf([alone, silent]), plain)[0]!, "starts once all its nodes are running");
});

reports("names quarantined data as the reason why no cluster is available", () => {
  const trouble = "its data was quarantined, and no node it reaches has a copy: log-00000001 is damaged";
  const lost = answer("a", { vid: 0, role: "none", trouble });
  const lines = reportLines(reportOf([lost, silent]), plain);
  assert.match(lines[0]!, "no node that answers has healthy data");
  assert.is(lines.at(-1), `a: ${trouble}`);
});

reports("says so when too many acceptors have lost their data, though a healthy copy is left", () => {
  const waiting = answer("b", { role: "primary", active: false });
  const renewed = (id: string): NodeAnswer => answer(id, { vid: 0, role: "none", active: false, incarnation: "new" });
  const said = (...nodes: NodeAnswer[]): string => reportLines(reportOf(nodes), plain).join("\n");
  assert.match(said(renewed("a"), waiting, renewed("c")), "there is no majority, because the data of a c is gone");
  assert.not.match(said(renewed("a"), waiting, silent), "is gone");
  assert.not.match(said(renewed("a"), answer("b", { role: "primary" }), renewed("c")), "is gone");
});

reports("says so when nodes are of different clusters", () => {
  const nodes = [answer("a", { clusterId: "f01" }), answer("b", { role: "primary" }), answer("c", { clusterId: "" })];
  const lines = reportLines(reportOf(nodes), plain);
  assert.is(lines[1], "these nodes belong to different clusters and refuse each other: a in f01, b in f00");
});

reports("describes the serving cluster, even if a forgotten node has a later view of another", () => {
  const forgotten = answer("c", { clusterId: "f01", vid: 9, active: false });
  const serving = answer("b", { role: "primary" });
  assert.equal([reportOf([forgotten, serving]).vid, reportOf([forgotten, serving]).serving], [4, true]);
  // With three clusters the list names none, so the report describes the latest view.
  const renewed = (id: string): NodeAnswer => answer(id, { clusterId: `f0${id}`, active: false, incarnation: "new" });
  const lines = reportLines(reportOf([renewed("a"), renewed("b"), forgotten]), plain).join("\n");
  assert.not.match(lines, "is gone", "no node has lost anything of the other cluster");
});

reports("describes the cluster of most addresses, even if another one serves in a later view", () => {
  const stray = answer("c", { clusterId: "f01", vid: 9, role: "primary" });
  const { vid, serving } = reportOf([answer("a", { active: false }), answer("b", { active: false }), stray]);
  assert.equal([vid, serving], [4, false]);
});

reports("reports each gauge at its limit as a problem, and lists unauthenticated connections", () => {
  const gauges = [
    { name: "sessions", value: 5, limit: 5 },
    { name: "stock.items", value: 9, limit: 8 },
    { name: "state_bytes", value: 7, limit: 8 },
    { name: "locks.held", value: 100 },
  ];
  const report = reportOf([answer("a", { anonymous: ['node "c"'] }), answer("b", { role: "primary", gauges })]);
  assert.is(report.problems.length, 2);
  assert.match(report.problems[0]!, "b: sessions is at its limit (5 of 5): new sessions are refused");
  assert.is(report.problems[1], "b: stock.items is at its limit (9 of 8)");
  assert.equal(reportLines(report, plain).slice(-3), [
    'a: connected without proof (--allow-anonymous): node "c"',
    ...report.problems,
  ]);
});

reports.run();

reports("a missing machinesUrl is explained once, and only if it keeps a node in the main thread", () => {
  const notes = (thread: string) =>
    reportLines(reportOf([answer("a", { thread }), answer("b", { thread })]), plain).filter((line) =>
      /pass machinesUrl/.test(line),
    );
  assert.is(notes("main thread: its machines were given without machinesUrl").length, 1);
  assert.equal([notes("own thread"), notes("main thread: it shares the application's server")], [[], []]);
});

const facts = suite("events");

facts("name the members and the reporting node by id", () => {
  assert.equal(eventJson("b", { event: "view", view }), {
    ...{ event: "view", id: "b", vid: 4, members: ["a", "b"], primary: "b" },
    ...{ acceptors: ["a", "b", "c"], barred: ["d"] },
  });
  assert.equal(eventJson("b", { event: "active", vid: 4 }), { event: "active", vid: 4, id: "b" });
  assert.equal(eventJson("b", { event: "suspected", id: "a", reason: "silent" }), {
    ...{ event: "suspected", id: "b", node: "a", reason: "silent" },
  });
  assert.equal(eventJson("b", { event: "stopped", error: undefined }), { event: "stopped", id: "b" });
});

facts("have a text form", () => {
  assert.is(eventText({ event: "view", view }, plain), "view 4: members a b, primary b");
  assert.is(eventText({ event: "path", name: "adopted" }, plain), undefined);
  const machines = [{ name: "stock", version: 2 }];
  assert.is(eventText({ event: "upgraded", machines, pauseMs: 1 }, plain), 'upgraded, now running "stock" version 2');
  assert.is(eventText({ event: "tooOld", running: machines, text: "too old" }, plain), "too old");
  const error = { code: "Diverged", text: "replicas differ" } as const;
  assert.is(eventText({ event: "stopped", error }, plain), "stopped: replicas differ");
});

facts.run();
