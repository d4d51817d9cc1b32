// The state of singleFlight in the lock machine: ownership, snapshots and limits.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FlightTable, MAX_CALLERS_PER_FLIGHT, MAX_FLIGHTS } from "../../../../src/services/locks/machine/flights.ts";
import { LockLog } from "../lock-log.ts";
import { throwsCode } from "./support.ts";

const value = new Uint8Array([7]);
const join = (log, session, name = "k", xid = 1, retry = true) =>
  log.apply(session, "joinFlight", { name, xid, retry });
const finish = (log, session, name = "k", xid = 1) =>
  log.apply(session, "finishFlight", { name, xid, value, ttlMs: 10 });
const leave = (log, session, name = "k", xid = 1) => log.apply(session, "leaveFlight", { name, xid });

test("only the runner stores a result, and only under its own key", () => {
  const log = new LockLog();
  assert.equal(
    [join(log, "1.1").status, join(log, "1.2").status, join(log, "1.1").status],
    ["running", "waiting", "running"],
  );
  assert.equal([finish(log, "1.2"), finish(log, "1.3"), finish(log, "1.1", "other")], [false, false, false]);
  assert.equal(log.outstanding("1.1"), [], "what a reply said is not repeated as a notification");
  throwsCode("NumberInUse", () => join(log, "1.1", "other"));
  log.end("1.1", true);
  assert.equal([finish(log, "1.1"), finish(log, "1.2")], [false, true]);
});

test("a runner that leaves before it starts fails no caller", () => {
  const log = new LockLog();
  join(log, "1.1", "k", 1, false);
  join(log, "1.2", "k", 1, false);
  leave(log, "1.1");
  assert.equal(
    log.told.map(({ session, notice }) => [session, notice.status]),
    [["1.2", "running"]],
  );
});

test("a snapshot keeps every state of a caller, and nothing is left once all have gone", () => {
  const log = new LockLog();
  const empty = log.snapshot();
  for (const session of ["1.1", "1.2", "1.3", "1.4"]) join(log, session, "k", 1, session !== "1.2");
  log.end("1.1", true);
  join(log, "1.3", "finished", 2);
  finish(log, "1.3", "finished", 2);
  const other = log.restored(log.snapshot());
  assert.equal(other.snapshot(), log.snapshot());
  const states = ["1.2", "1.3", "1.4"].map((session) => other.outstanding(session).map(({ status }) => status));
  assert.equal(states, [["failed"], ["running", "done"], []]);
  for (const session of ["1.2", "1.3", "1.4"]) other.end(session);
  other.now = 10;
  other.tick();
  assert.equal(other.snapshot(), empty);
});

test("flights and their callers are limited, and a tick deletes a bounded number", () => {
  const table = new FlightTable();
  let seqno = 0;
  const as = (session) => ({ session, now: 0, viewstamp: { seqno: ++seqno }, notify: () => {} });
  const request = { name: "k", xid: 1, retry: true };
  for (let n = 0; n < MAX_CALLERS_PER_FLIGHT; n++) table.join(request, as(`s${n}`));
  throwsCode("TooManyFlights", () => table.join(request, as("one more")));
  while (table.size < MAX_FLIGHTS) table.putFlight({ name: `k${seqno}`, id: ++seqno, result: { value, until: 5 } });
  throwsCode("TooManyFlights", () => table.join({ ...request, name: "new" }, as("one more")));
  table.tick(5);
  assert.equal([table.size, table.callers, table.deadline], [MAX_FLIGHTS - 256, MAX_CALLERS_PER_FLIGHT, 5]);
});

test.run();
