// `commit` as replicated state, without a network.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { formatRight } from "../../../src/kernel/auth/rights.ts";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { WORK_RESERVE } from "../../../src/services/jobs/machine/quota/shares.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { jobsVersion } from "../jobs/versions.ts";
import { SteppedMachines } from "./support.ts";

const writes = [{ key: "k", value: "v" }];
const mail = { queue: "mail", data: 1 };

test("a failure of any part leaves every machine unchanged", () => {
  const machines = new SteppedMachines();
  machines.run("kv", "put", { key: "fenced", value: "", fence: 9n });
  machines.run("viewstampJobs", "configure", { queue: "mail", maxWaiting: 1 });
  const lock = machines.acquire("l");
  const outcome = { ...machines.begin("a"), result: 7 };
  const whole = { holding: [lock], writes, jobs: [mail], outcome };
  const before = machines.state;
  for (const [change, expected] of [
    [{ checks: [{ key: "k", version: 1 }] }, { done: false, version: 0, jobs: [] }],
    [{ holding: [lock, { ...lock, name: "other" }] }, "~LockNotHeld"],
    [{ writes: [...writes, { key: "fenced", value: "", fence: 8n }] }, "Fenced"],
    [{ writes: [...writes, ...writes] }, "InvalidInput"],
    [{ jobs: [mail, { queue: "b", data: "x".repeat(140_000) }] }, "DataTooLarge"],
    [{ jobs: [mail, mail] }, "QueueFull"],
    [{ outcome: { ...outcome, token: 1n } }, "Fenced"],
    [{ outcome: { ...outcome, result: "x".repeat(70_000) } }, "DataTooLarge"],
  ]) {
    assert.equal(machines.commit({ ...whole, ...change }), expected);
    assert.ok(machines.state === before && machines.notices.length === 0, Object.keys(change).join());
  }
  const { version, jobs } = machines.commit(whole);
  assert.equal(machines.ask("kv", "get", "k"), { value: "v", version });
  assert.is(machines.ask("viewstampJobs", "get", { queue: "mail", id: jobs[0].id }).state, "waiting");
  assert.is(machines.ask("viewstampJobs", "get", { queue: "q", id: "a" }).result, 7);
  assert.is(machines.ask("locks", "leader", "l"), undefined);
  assert.is(machines.commit({ outcome }), "Fenced");
});

test("only the current holder commits: no waiter, earlier grant, preempted holder or cancelled attempt", () => {
  const machines = new SteppedMachines();
  const first = machines.acquire("l");
  machines.commit({ holding: [first] });
  const second = machines.acquire("l", { keep: true });
  assert.is(machines.commit({ holding: [first] }), "~LockNotHeld");
  assert.ok(machines.commit({ holding: [{ ...second, token: second.token + 5n, release: false }] }).done);
  const waiter = machines.acquire("l", {}, "1.2");
  assert.is(machines.commit({ holding: [{ ...waiter, token: second.token }] }, "1.2"), "~LockNotHeld");
  assert.is(machines.commit({ holding: [second] }, "1.2"), "~LockNotHeld", "another session cannot release it");
  const stolen = machines.acquire("s");
  machines.acquire("s", { how: "steal" }, "1.2");
  assert.is(machines.commit({ holding: [stolen] }), "~LockNotHeld");
  const outcome = machines.begin("a");
  machines.run("viewstampJobs", "cancel", { queue: "q", id: "a" });
  assert.is(machines.commit({ outcome }), "Fenced");
});

test("tokens and job ids that one entry makes are distinct", () => {
  const machines = new SteppedMachines();
  const [a, b] = [1, 2, 3, 4].map(() => machines.acquire("-semaphore/s", { mode: "shared", permits: 2 }));
  const named = { ...mail, id: "x" };
  const { jobs } = machines.commit({ holding: [a, b, a], jobs: [mail, mail, named, named] });
  assert.equal(
    jobs.map(({ added }) => added),
    [true, true, true, false],
  );
  assert.is(new Set(machines.notices.filter(({ type }) => type === "granted").map(({ token }) => token)).size, 2);
});

test("a lease commits for its subject until it expires, even if no tick has ended it", () => {
  const machines = new SteppedMachines();
  const send = (input) => machines.run("~system", "gateway", { subject: "s", ...input });
  send({ type: "create", ticket: "t", ttlMs: 1000, maxLeases: 9 });
  const commit = { type: "commit", body: encodeCall("~system", "commit", {}, 3), holding: ["t"], release: false };
  assert.ok(send(commit).done);
  assert.is(send({ ...commit, subject: "other" }), "~OtherSubject");
  machines.now = 1000;
  assert.is(send(commit), "~LeaseNotHeld");
});

test("a commit needs the feature level, and only the machines and the date that it uses", () => {
  assert.is(new SteppedMachines(undefined, 2).commit({ writes }), "WrongMachine");
  assert.ok(new SteppedMachines([kv]).commit({ writes, jobs: [], holding: [] }).done);
  for (const list of [[kv], [locks, viewstampJobs], [kv, jobsVersion(1)], [kv.previous, viewstampJobs]])
    assert.is(new SteppedMachines(list).commit({ writes, jobs: [mail] }), "~NoParticipant");
  const undated = Object.assign(new SteppedMachines(), { calendarOffset: undefined });
  assert.is(undated.commit({ writes, jobs: [mail] }), "CalendarNotReady");
  assert.ok(undated.commit({ writes }).done);
});

test("a user's extension takes part unless it has replaced the handler", () => {
  const { kind: _, ...parts } = kv;
  const extended = (name: string) =>
    defineMachine({
      ...parts,
      version: 3,
      previous: kv,
      commands: { ...kv.commands, [name]: command(v.any(), () => 0) },
    });
  assert.ok(new SteppedMachines([extended("extra")]).commit({ writes }).done);
  assert.is(new SteppedMachines([extended("transact")]).commit({ writes }), "~NoParticipant");
});

test("a commit needs the rights of all its parts, and free quota only for what it adds", () => {
  const machines = new SteppedMachines();
  const access = (input) => machines.machine.access("command", encodeCall("~system", "commit", input, 3));
  const parts = { holding: [machines.acquire("l")], checks: [{ key: "c", version: 0 }], outcome: machines.begin("a") };
  const { needs, ...growth } = access({ ...parts, writes, jobs: [mail] });
  assert.is(
    needs.map(formatRight).join(" "),
    "locks:write:l kv:read:c kv:write:k viewstampJobs:write:mail viewstampJobs:write:q",
  );
  assert.equal(growth, {
    grows: true,
    reserve: WORK_RESERVE,
    additions: { addsFrom: "q", addsTo: ["mail"], keepsIds: false },
  });
  assert.equal(access({ jobs: [mail] }).additions.addsTo, ["mail"]);
  assert.is(access({ ...parts, writes: [{ key: "k", delete: true }] }).grows, false);
});

test.run();
