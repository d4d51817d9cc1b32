/**
 * Tells `job.version` whether older code has taken a job past its place.
 *
 * The calls that a `catch` made before it rethrew leave the same records as those of an old branch. Only the current
 * code knows which they are, so a rehearsal runs it over the journal with that failure put back. It runs no step.
 *
 * The evidence for older code is a call that the journal has, but that this replay has not made yet. The calls that the
 * rehearsal makes before it reaches `job.version` do not count as such evidence. If the rehearsal ends before
 * `job.version`, neither do the calls that the failed step's note lists as its cleanup.
 * @module
 */
import { inScope } from "../../../common/scopes.ts";
import { callOf, VERSION_PREFIX } from "../../machine/journal/notes.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import { type AttemptControl, fenced, never } from "../attempt-control.ts";
import { copyOf } from "../contents.ts";
import { harmless } from "../stray-rejections.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { inspecting } from "./changes/watched-data.ts";
import { Delivery, releaseLocks, scopesOf } from "./delivery.ts";
import { HandlerLocks } from "./handler-locks.ts";
import { JournalLink } from "./journal-link.ts";
import { Replay } from "./replay.ts";
import { withStreamsRead } from "./streamed-results.ts";

interface Rehearsed {
  readonly asked: ReadonlySet<string>;
  readonly hasMetVersion: boolean;
}

/**
 * `live` is the replay of the run that asks. Its handler has not made the calls of `live.callsLeftOut`. `data` is the
 * job's data as that handler got it.
 */
export async function wasPassed(
  version: string,
  live: Replay,
  data: unknown,
  attempt: AttemptControl,
): Promise<boolean> {
  const { callsLeftOut, reruns } = live;
  const records = await readJournal(attempt, live.length);
  const rehearsals = new Map<number, Rehearsed>();
  const allReruns = live.rerunsAmong(new Set(records.map(({ name }) => name)));
  for (const { name, index } of callsLeftOut) {
    if (!reruns.some(({ firstIndex }) => firstIndex > index)) return true;
    // A step that only a `catch` calls may have had a cleanup of its own.
    const failing = allReruns.filter((entry) => entry.firstIndex > index).map(({ record }) => record.name);
    if (!rehearsals.has(failing.length)) {
      const failed = records.map((one) => (failing.includes(one.name) ? failureOf(one, live) : one));
      rehearsals.set(failing.length, await rehearse(version, failed, data, attempt));
    }
    const { asked, hasMetVersion } = rehearsals.get(failing.length)!;
    // A `catch` may choose its calls by the error or by the attempt, so it need not repeat them all.
    const called = failing.filter((step) => live.hasAsked(step) || asked.has(step));
    const isCleanup = !hasMetVersion && called.some((step) => live.historyOf(step).cleanup?.includes(name));
    if (!asked.has(name) && !isCleanup) return true;
  }
  return false;
}

/** The live handler may have changed the values that it got. */
async function readJournal(attempt: AttemptControl, length: number): Promise<JournalRecord[]> {
  const records: JournalRecord[] = [];
  const link = new JournalLink(attempt, { received: (record) => records.push(record), refused() {}, changed() {} });
  link.grownTo(length);
  await withStreamsRead(attempt, records, link.sending);
  if (records.length < length || records.some(({ streamed, value }) => streamed && !value))
    throw harmless(fenced(attempt));
  return records;
}

/** Before version 6 of the machine, a forgotten step leaves only the text of its error. */
function failureOf({ name, kind, at, child }: JournalRecord, live: Replay): JournalRecord {
  const { caught, errors = [] } = live.historyOf(name);
  const [, type = "Error", message] = /^(?:(\w+): )?(.*)/s.exec(errors.at(-1) ?? "")!;
  if (kind === "child")
    return { name, kind, at, state: "failed", fault: "failed", child: child ?? { queue: "", id: name } };
  return { name, kind, at, state: "failed", value: copyOf(caught) ?? { name: type, message } };
}

async function rehearse(
  version: string,
  records: readonly JournalRecord[],
  data: unknown,
  attempt: AttemptControl,
): Promise<Rehearsed> {
  const { scheduler, timers } = attempt.owner.connection;
  const replay = new Replay(
    inspecting(() => copyOf(attempt.taken.steps)),
    Infinity,
  );
  for (const record of records) replay.add({ ...record, value: copyOf(record.value) });
  const delivery = new Delivery(replay, attempt.owner.errorClasses);
  const asked = new Set<string>();
  const versions = new Map<string, Promise<unknown>>();
  const controller = new AbortController();
  let state: "running" | "ended" | "atVersion" = "running";
  let onChange = (): void => {};
  const end = (how: typeof state): Promise<never> => {
    if (state === "running") state = how;
    // The live run may need the same lock.
    releaseLocks(scopesOf(attempt));
    onChange();
    return never();
  };
  const call = (name: string): Promise<unknown> => {
    if (state !== "running") return end("ended");
    asked.add(name);
    onChange();
    return delivery.open(name, "step", scopesOf(attempt)).promise;
  };
  const job = {
    ...attempt.job,
    data: copyOf(data),
    signal: controller.signal,
    progress() {},
    ...{ step: call, call, stream: call, sleep: call, waitFor: call, child: call, commit: () => end("ended") },
    version(name: string) {
      if (name === version) return end("atVersion");
      const step = VERSION_PREFIX + name;
      if (!versions.has(name)) versions.set(name, replay.entry(step) ? call(step) : Promise.resolve(1));
      return versions.get(name);
    },
  };
  const locks = new HandlerLocks({ isOpen: true });
  const ended = (): void => void end("ended");
  void inScope(locks, async () => attempt.owner.handler(job as never), []).then(ended, ended);
  const changes = (): Promise<boolean> =>
    new Promise((resolve) => {
      const timer = timers.setTimer(Math.min(TIMEOUTS.longGapMs, attempt.timeLimitMs / 4), () => resolve(false));
      onChange = () => {
        timer.cancel();
        resolve(true);
      };
    });
  const isAllAsked = (): boolean => replay.records.every((record) => record.isNested || asked.has(callOf(record)));
  for (;;) {
    await new Promise<void>((resolve) => scheduler.take(resolve));
    if (state !== "running" || !attempt.isLive) break;
    const entry = replay.takeNext();
    if (entry === undefined) {
      // A call that is still pending has no end in the journal, so no earlier run got past it.
      if (delivery.pending.size > 0 || isAllAsked() || !(await changes())) break;
    } else if (entry.record.state !== "due") delivery.settle(delivery.pending.get(entry.record.name)!, entry);
  }
  const hasMetVersion = (state as string) === "atVersion";
  state = "ended";
  locks.release();
  for (const { scopes } of delivery.pending.values()) releaseLocks(scopes);
  controller.abort(harmless(fenced(attempt)));
  if (!attempt.isLive) throw harmless(fenced(attempt));
  return { asked, hasMetVersion };
}
