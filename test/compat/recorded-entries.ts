// Whole logs of the machines in recorded-market.ts, which record-log.ts executes with a release's code, and a test with
// today's. Unlike the other recordings, they also pin the hash that replicas compare.
import * as assert from "uvu/assert";
import { encodeCall } from "../../src/kernel/protocol/calls.ts";
import { encodeUpgrade } from "../../src/kernel/protocol/codec/upgrade-body.ts";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { subjectPrefix } from "../../src/kernel/protocol/subject.ts";
import { ORIGIN } from "../../src/kernel/protocol/view.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import type { Loose } from "../services/jobs/support.ts";
import { drained, JOBS } from "../state/replica.ts";
import { digestOf } from "./recorded-log.ts";
import { marketOf, QUEUE, tillOf } from "./recorded-market.ts";

const FIRST_DATE = Date.parse("2030-01-01T00:00:00Z");
const ENTRIES = 120;
const EMPTY = new Uint8Array();

const stateOf = (build: Loose) =>
  new build.ReplicatedState(build.replicated(build.withSystem([marketOf(build), tillOf(build)]), { trace() {} }));

/** Returns a digest of each thing on which replicas must agree. A restart follows the entry if that says so. */
function execute(state: Loose, entry: Loose): Record<string, string> {
  const { reply, notices } = state.apply(entry);
  const snapshot = drained(state.snapshot());
  if (entry.restarts) {
    const restoration = state.restore(state.applied);
    for (const chunk of snapshot) restoration.chunk(chunk);
    restoration.finish();
  }
  const outcome = { reply, notices, hash: state.hash, deadline: state.nextDeadline, snapshot };
  return Object.fromEntries(Object.entries(outcome).map(([name, value]) => [name, digestOf(value)]));
}

export function replayEntries(build: Loose, [origin, ...entries]: Loose[], what: string): void {
  const state = stateOf(build);
  state.begin(origin);
  for (const entry of entries)
    assert.equal(execute(state, entry), entry.digests, `${what}, entry ${entry.seqno}: ${entry.name ?? entry.kind}`);
}

/** The first versions, and then the entries. The run is at the build's newest level, and migrates the market once. */
export function recordEntries(build: Loose, seed: number): Loose[] {
  const random = new Random(seed);
  const state = stateOf(build);
  const newest = state.versions;
  const origin = newest.map((one) => (one.name === "market" ? { ...one, version: 1 } : one));
  state.begin(origin);
  const entries: Loose[] = [];
  let [vid, time, number, session] = [1, 0, 0, ORIGIN];
  const add = (kind: string, body: Uint8Array, more = {}) => {
    const place = { vid, seqno: entries.length + 1, time, session: ORIGIN, number: 0, acknowledgedThrough: 0 };
    const entry = { ...place, kind, body, restarts: random.chance(0.05), ...more };
    entries.push({ ...entry, digests: execute(state, entry) });
  };
  const open = () => {
    add("open", encodeValue(600_000));
    [session, number] = [state.applied, 0];
  };
  const call = (machine: string, name: string, input?: unknown) => {
    const { version } = state.versions.find((one) => one.name === machine);
    const subject = machine === JOBS ? undefined : random.pick(["ada", "bob", undefined]);
    const parts = [subject ? subjectPrefix(subject) : EMPTY, encodeCall(machine, name, input, version)];
    add("command", new Uint8Array(Buffer.concat(parts)), {
      name,
      session,
      acknowledgedThrough: number,
      number: ++number,
    });
  };
  const id = () => random.integer(0, 9);
  const lastOf = () => random.pick([null, null, undefined, "ada", 1]);
  const actions: [number, () => unknown][] = [
    [5, () => call("market", "offer", { id: id(), lastsMs: random.integer(0, 3000) })],
    [2, () => call("market", "withdraw", id())],
    [1, () => call("market", "announce", id())],
    [1, () => call("market", "copy")],
    [1, () => call("market", "mark", id())],
    [3, () => call("till", "pay", { to: `user ${id()}`, last: lastOf(), fails: random.chance(0.5) })],
    [0.5, () => call(JOBS, "cancelAll", { queue: QUEUE, state: "waiting" })],
    [5, () => add("tick", EMPTY)],
    [0.5, () => [add("end", EMPTY, { session }), open()]],
    [0.3, () => vid++],
  ];
  add("tick", encodeValue(FIRST_DATE));
  open();
  call(JOBS, "configure", { queue: QUEUE, maxWaiting: random.integer(1, 4) });
  const runUntil = (length: number) => {
    for (; entries.length < length; time += random.integer(0, 400)) random.weighted(actions)();
  };
  runUntil(random.integer(10, ENTRIES));
  add("upgrade", encodeUpgrade({ from: origin, to: newest }));
  runUntil(ENTRIES);
  return [origin, ...entries];
}
