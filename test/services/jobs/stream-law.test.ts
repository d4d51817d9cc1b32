// A reader that applies every event ends with exactly the recorded stream steps' values, wherever it resumed. This
// checks the machine against a plain list, and then real workers against their handlers' results.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { eventsOf } from "../../../src/services/jobs/client/stream-events.ts";
import { onVirtualTime } from "../../harness/virtual-time.ts";
import { seedsOf } from "./runs.ts";
import { type Loose, Replica } from "./support.ts";

const JOB = { queue: "q", id: "j" };

interface Written {
  readonly step: string;
  readonly value: string;
}

class Reader {
  values: Written[] = [];
  position: string | undefined;

  /** Takes at most `count` events of one page, and returns them. */
  take(replica: Replica, count: number) {
    const input = { ...JOB, after: this.position };
    const context = { now: 0, date: replica.date, maxReplyBytes: count === Infinity ? undefined : 600 };
    const events = eventsOf(replica.machine.queries.read(replica.state, input, context)).slice(0, count);
    for (const { keep, step, values, position } of events) {
      assert.ok(keep <= this.values.length, "a reader keeps only what it has");
      this.values = [...this.values.slice(0, keep), ...values.map((value) => ({ step, value }) as Written)];
      this.position = position;
    }
    return events;
  }

  catchUp(replica: Replica) {
    for (;;) {
      const last = this.take(replica, Infinity).at(-1);
      if (last === undefined || last.end !== undefined) return last?.end;
    }
  }
}

function history(seed: number, seen: Set<string>) {
  const random = new SeededRandom(seed);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const pick = <Item>(...items: Item[]) => items[below(items.length)]!;
  let replica = new Replica();
  /** The reference. */
  let world = { list: [] as Written[], recorded: [] as string[], token: undefined as Loose, session: "", sessions: 0 };
  let backup: { replica: Replica; world: typeof world } | undefined;
  let readers = [new Reader()];
  let written = 0;
  const sentBy = (step: string) => world.list.filter((one) => one.step === step).length;
  const takeBack = (step: string) => (world.list = world.list.filter((one) => one.step !== step));
  const call = (name: string, input: object) =>
    replica.run(name, { ...JOB, token: world.token, ...input }, world.session);
  const work = (take: number, outcomes: object[] = []) =>
    replica.work(world.session, take, outcomes, { host: "h", level: 5 });
  const attemptEnded = () => {
    world.list = world.list.filter(({ step }) => world.recorded.includes(step));
    world.token = undefined;
  };
  const report = (outcome: object) => {
    work(0, [{ id: "j", token: world.token, ok: false, ...outcome }]);
    attemptEnded();
  };
  const start = () => {
    if (replica.stateOf("j") === "done") replica.run("remove", JOB);
    if (replica.stateOf("j") === undefined) {
      replica.add("j", { attempts: 3, backoffMs: 0 });
      world = { ...world, list: [], recorded: [] };
    }
    replica.run("retry", JOB);
    world.session = `1.${++world.sessions}`;
    world.token = work(1).jobs[0].token;
  };
  const write = (step: string) => {
    const values = Array.from({ length: 1 + below(3) }, () => `v${written++}`);
    if (below(10) === 0) takeBack(step);
    call("stream", { step, sent: sentBy(step), size: values.length, values: encodeValue(values) });
    world.list.push(...values.map((value) => ({ step, value })));
  };
  const moves: Record<string, (step: string) => unknown> = {
    record(step) {
      call("journal", { from: 0, records: [{ kind: "step", name: step, streamed: sentBy(step) || undefined }] });
      world.recorded.push(step);
    },
    failTry(step) {
      call("journal", { from: 0, records: [{ kind: "step", name: step, error: "boom", waitMs: 0 }] });
      call("journal", { from: 0, records: [] });
      takeBack(step);
    },
    failNested(step) {
      call("stream", { step, sent: 0, size: 0 });
      takeBack(step);
    },
    endAttempt: () => report(pick({ ok: true }, { error: "boom" }, { error: "boom" }, { next: { type: "handBack" } })),
    kill() {
      replica.endSession(world.session);
      attemptEnded();
    },
    cancel() {
      replica.run("cancel", JOB);
      report({});
    },
    restart: () => (replica = replica.restored()),
    backUp: () => (backup = { replica: replica.restored(), world: structuredClone(world) }),
    restore() {
      if (backup === undefined) return;
      replica = Object.assign(backup.replica.restored(), { seqno: replica.seqno + 2 ** 32 });
      world = structuredClone(backup.world);
    },
  };
  const frequent = ["record", "record", "failTry", "failNested"];

  for (let count = 0; count < 80; count++) {
    if (world.token === undefined) start();
    const free = Array.from({ length: world.recorded.length + 3 }, (_, index) => `s${index}`);
    const step = pick(...free.filter((name) => !world.recorded.includes(name)));
    if (below(3) > 0) write(step);
    else moves[pick(...frequent, ...frequent, ...Object.keys(moves))]!(step);

    const reader = pick(...readers);
    const before = reader.values.length;
    const [first] = reader.take(replica, 1 + below(2));
    if (first !== undefined && first.keep < before) seen.add(first.keep === 0 ? "took all back" : "took some back");
    if (below(4) === 0) readers = [...readers.slice(-7), Object.assign(new Reader(), reader)];
    for (const other of readers) {
      const copy = Object.assign(new Reader(), other);
      const end = copy.catchUp(replica);
      assert.is(JSON.stringify(copy.values), JSON.stringify(world.list), `seed ${seed}, move ${count}`);
      const state = replica.stateOf("j");
      assert.is(end, ["done", "failed", "cancelled"].includes(state) ? state : undefined);
      seen.add(`end ${end}`);
    }
  }
  if (world.token !== undefined) moves.cancel!("");
  replica.run("cancel", JOB);
  replica.run("remove", JOB);
  replica.advance(0);
  assert.is(replica.state.journals.handles().length, 0, `seed ${seed}: a removed job leaves no record`);
}

test("every reader ends with the recorded steps' values, through kills, retries and restores", () => {
  const seen = new Set<string>();
  for (const seed of seedsOf(12, 40)) history(seed, seen);
  const ends = ["cancelled", "done", "failed", "undefined"].map((state) => `end ${state}`);
  assert.equal([...seen].sort(), [...ends, "took all back", "took some back"]);
});

/** Rounds of parallel stream steps, some inside other steps, whose tries fail or lose their workers at random. */
async function handlers(seed: number) {
  const random = new SeededRandom(seed);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const pause = async () => {
    for (let turns = below(4); turns > 0; turns--) await new Promise(setImmediate);
  };
  await using app = await openTest({ replay: seed % 2 === 0 });
  const rounds = Array.from({ length: 1 + below(3) }, (_, round) =>
    Array.from({ length: 1 + below(3) }, (_, branch) => ({ name: `${round}.${branch}`, form: below(4) })),
  );
  /** What each step's latest try has yielded. */
  const yielded = new Map<string, string[]>();
  let [faults, written] = [6, 0];
  async function* source(name: string, kill: () => void) {
    const own: string[] = [];
    yielded.set(name, own);
    for (let left = below(8); left > 0; left--) {
      // Large values fill a batch before its interval has passed, and the largest travel in parts.
      own.push(`${written++}`.padEnd([0, 0, 0, 0, 50_000, 50_000, 65_536, 140_000][below(8)]!));
      yield own.at(-1);
      await pause();
      if (below(8) > 0 || faults-- <= 0) continue;
      if (below(2) === 0) throw new Error("reset");
      kill();
    }
  }
  const work = () => {
    let isKilled = false;
    const kill = () => {
      if (isKilled) return;
      isKilled = true;
      void worker.close({ graceMs: 0 }).then(work);
    };
    const handler = async (job: Loose) => {
      const results: Record<string, string[]> = {};
      for (const steps of rounds) {
        const run = async ({ name, form }) => {
          const retries = { attempts: 9, backoffMs: 0 };
          const stream = () => job.stream(name, () => source(name, kill), form % 2 === 0 ? retries : {});
          if (form >= 2) await job.step(`outer ${name}`, async () => void (await stream()), retries);
          else results[name] = await stream();
        };
        await Promise.all(steps.map(run));
      }
      for (const name in results) assert.equal(results[name], yielded.get(name));
    };
    const worker = app.jobs.work("q", handler, { onError() {} });
  };
  await app.jobs.add("q", 0, { id: "j", attempts: 9, backoffMs: 0 });
  work();
  const read = async (resumeEvery: number) => {
    let [list, after] = [[] as Written[], undefined as string | undefined];
    for (;;)
      for await (const { keep, step, values, position, end } of app.jobs.read("q", "j", { after })) {
        list = [...list.slice(0, keep), ...values.map((value) => ({ step, value }) as Written)];
        if (end !== undefined) return { list, end };
        after = position;
        await pause();
        if (below(resumeEvery) === 0) break;
      }
  };
  const [first, ...others] = [...(await Promise.all([read(1), read(3), read(1000)])), await read(1000)];
  assert.is(first!.end, "done", `seed ${seed}`);
  for (const other of others) assert.is(JSON.stringify(other), JSON.stringify(first), `seed ${seed}`);
  for (const [name, values] of yielded) {
    const own = first!.list.flatMap(({ step, value }) => (step === name ? value : []));
    assert.is(own.join(), values.join(), `seed ${seed}, step ${name}`);
    assert.is((await app.jobs.stepResult<string[]>("q", "j", name))!.join(), own.join(), `seed ${seed}`);
  }
}

test("every reader, and every run of the handler, ends with the values of each step's last try", async () => {
  for (const seed of seedsOf(12, 40)) await onVirtualTime(`seed ${seed}`, () => handlers(seed));
});

test.run();
