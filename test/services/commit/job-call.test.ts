// `job.call` as handlers use it.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import {
  command,
  connect,
  defineMachine,
  generateSecret,
  issueCredential,
  MachineError,
  query,
  VersionedMap,
} from "../../../mod.ts";
import { open } from "../../../src/entry/app.ts";
import { connectJobs, PermanentError, viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { locks } from "../../../src/entry/locks.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { WORK_RESERVE } from "../../../src/services/jobs/machine/quota/shares.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { fail, rule } from "../jobs/journal-support.ts";
import type { Loose } from "../jobs/support.ts";
import { ledger } from "./ledger.ts";
import { SESSION, SteppedMachines } from "./support.ts";

test.after.each(cleanUp);

/** Nothing can roll back its state. */
class Tally {
  count = 0;
}
const tally = defineMachine({
  name: "tally",
  version: 1,
  init: () => new Tally(),
  commands: { add: command(v.number(), (state, replyBytes) => "x".repeat(replyBytes + 0 * state.count++)) },
  queries: { count: query(v.undefined(), ({ count }) => count) },
  snapshot: ({ count }) => [count],
  restore() {
    const state = new Tally();
    return { chunk: (count) => void (state.count = count as number), finish: () => state };
  },
});

const sliced = defineMachine({
  name: "sliced",
  version: 1,
  init: () => new VersionedMap<number, true>(),
  commands: {
    add: command(v.number(), (state, replyBytes) => {
      state.set(replyBytes, true);
      if (replyBytes < 0) throw new MachineError("NEGATIVE");
      return "x".repeat(replyBytes);
    }),
  },
  queries: { added: query(v.undefined(), (state) => REPLY_BYTES.filter((bytes) => state.get(bytes))) },
  snapshot: (state) => state.snapshot(),
  restore() {
    const state = new VersionedMap<number, true>();
    return { chunk: (slice) => void state.set(...(slice as [number, true])), finish: () => state };
  },
});
/** For a command that succeeds, one that throws after its change, and one whose reply is too large. */
const REPLY_BYTES = [1, -1, 140_000];

const codeOf = (promise: Promise<unknown>) => promise.catch(({ code }) => code);

for (const replay of [false, true]) {
  const story = (name: string, body: (world: Loose) => Promise<void>) =>
    rule(`${name}${replay ? ", with replays" : ""}`, (world) => body({ ...world, ...world.app.machines.ledger }), {
      machines: [ledger, tally, sliced],
      replay,
    });

  story("a call runs once, and gives its reply in every run", async ({ run, charge, notes }) => {
    let runs = 0;
    const job = await run(async (job) => {
      runs++;
      const replies = await Promise.all([..."ab"].map((note) => job.call(note, charge, { note })));
      replies.push(await job.call("c", charge, { note: "c" }));
      if (job.attempt === 1) throw new Error("once more");
      return replies;
    });
    assert.equal([job.result, await notes()], [[1, 2, 3], [..."abc"]]);
    assert.equal(
      job.timeline.map(({ name, state }) => `${name} ${state}`),
      ["a done", "b done", "c done"],
    );
    assert.ok(replay ? runs > 3 : runs === 2, `${runs} runs`);
  });

  story("a refusal that the handler gets past is replayed", async ({ runMoving, charge, notes }) => {
    let fails: string | undefined = "NO_CREDIT";
    const job = await runMoving(async (job) => {
      const error = await job.call("a", charge, { note: "a", fails }).catch((thrown) => thrown);
      fails = undefined;
      await job.sleep("later", 1000);
      return [error instanceof MachineError, error.code, error.data];
    });
    assert.equal([job.result, await notes()], [[true, "NO_CREDIT", { note: "a" }], []]);
    assert.equal([job.timeline[0].state, job.timeline[0].error.includes("NO_CREDIT")], ["failed", true]);
  });

  story("a refused call is tried again, by its own attempts and by the job's", async ({ app, run, charge, notes }) => {
    const input = {
      note: "a",
      get fails() {
        return app.now < 2500 ? "NO_CREDIT" : undefined;
      },
    };
    const job = await run((job) => job.call("a", charge, input, { attempts: 2, backoffMs: 1000 }));
    assert.equal([job.result, job.attempt, await notes()], [1, 2, ["a"]]);
  });

  story("a call inside a step that runs again takes effect once", async ({ run, charge, notes }) => {
    let tries = 0;
    const outer = async (job) => {
      const reply = await job.call("a", charge, { note: "a", fails: ++tries === 1 ? "BUSY" : undefined });
      return tries === 2 ? fail(new Error("the service is down")) : reply;
    };
    const job = await run((job) => job.step("outer", () => outer(job), { attempts: 3 }));
    assert.equal([job.result, tries, await notes()], [1, 3, ["a"]]);
  });

  story("the job ends only after a call that nothing awaits", async ({ run, charge, notes }) => {
    const job = await run((job) => void job.call("a", charge, { note: "a" }));
    assert.equal([job.state, await notes()], ["done", ["a"]]);
  });

  story("an undo gets the reply, and a refused call needs none", async ({ run, charge, notes }) => {
    const undo = (reply) => charge({ note: `refund ${reply}` });
    const job = await run(async (job) => {
      await job.call("a", charge, { note: "a" }, { undo });
      await job.call("b", charge, { note: "b", fails: "NO_CREDIT" }, { undo }).catch(() => {});
      throw new PermanentError("sold out");
    });
    assert.equal([job.state, job.error, await notes()], ["failed", "PermanentError: sold out", ["a", "refund 1"]]);
  });

  story("a call that a cancel overtakes has no effect", async ({ app, charge, notes }) => {
    for (const undo of [undefined, () => charge({ note: "refund" })]) {
      const queue = `cancelled ${typeof undo}`;
      app.jobs.work(
        queue,
        async (job) => {
          await job.step("first", () => 1, { undo });
          if (!job.isUndoing) void app.jobs.cancel(queue, job.id);
          await job.call("a", charge, { note: "a" });
        },
        { onError() {} },
      );
      await app.jobs.add(queue, 0, { id: "j" });
      await app.advance(1000);
      assert.is((await app.jobs.get(queue, "j")).state, "cancelled");
    }
    assert.equal(await notes(), ["refund"]);
  });

  story("kv's commands and a machine's jobs work, with their own errors", async ({ app, run, withReceipt }) => {
    await app.kv.put({ key: "text", value: "no number" });
    const direct = await app.kv.increment({ key: "text" }).catch(String);
    const job = await run(async (job) => {
      await job.call("receipt", withReceipt);
      await job.call("count", app.kv.increment, { key: "n", by: 5 });
      await job.call("set", app.kv.transact, { writes: [{ key: "k", value: "v" }] });
      return job.call("bad", app.kv.increment, { key: "text" }).catch(String);
    });
    assert.is(job.result, direct);
    assert.equal([(await app.kv.get("n")).value, (await app.kv.get("k")).value], ["5", "v"]);
    assert.is((await app.jobs.counts("receipts")).waiting, 1);
  });

  story("what cannot be a call is refused, and changes nothing", async ({ app, run, charge, notes }) => {
    const job = await run(async (job) => {
      const methods = [notes, app.kv.deletePrefix, (input) => charge(input), ledger.commands.charge, "charge"];
      const codes = await Promise.all(methods.map((method, n) => codeOf(job.call(`m${n}`, method, { note: "a" }))));
      codes.push(await codeOf(job.call("option", charge, { note: "a" }, { timeLimitMs: 5 })));
      codes.push(await codeOf(job.call("schema", charge, { note: 7 })));
      codes.push(await codeOf(job.call("input", charge, { note: "x".repeat(300_000) })));
      codes.push(await codeOf(job.call("reply", charge, { note: "a", replyBytes: 140_000 })));
      return codes;
    });
    assert.equal(job.result, [...Array(6).fill("InvalidOptions"), ...Array(3).fill("InvalidInput")]);
    assert.equal(await notes(), []);
  });

  story("a large reply survives a replay", async ({ run, charge }) => {
    const job = await run(async (job) => {
      const reply = await job.call("a", charge, { note: "a", replyBytes: 130_000 });
      await job.sleep("later", 1000);
      return reply.length;
    });
    assert.is(job.result, 130_000);
  });

  story("a machine that cannot roll back refuses every call, and serves a step", async ({ app, run }) => {
    const { add, count } = app.machines.tally;
    const job = await run(async (job) => [
      ...(await Promise.all(REPLY_BYTES.map((bytes) => job.call(`${bytes}`, add, bytes).catch(String)))),
      await job.step("step", () => add(1)),
    ]);
    assert.equal([job.result.pop(), job.result.length, await count()], ["x", 3, 1]);
    for (const refusal of job.result) assert.match(refusal, /tally\.add.*a machine that can undo a failed command/);
  });

  story("a machine of VersionedMaps keeps only the calls that succeed", async ({ app, run }) => {
    const { add, added } = app.machines.sliced;
    const job = await run((job) => Promise.all(REPLY_BYTES.map((bytes) => codeOf(job.call(`${bytes}`, add, bytes)))));
    assert.equal([job.result, await added()], [["x", "NEGATIVE", "InvalidInput"], [1]]);
  });

  story("a rehearsal for job.version makes no call", async ({ run, charge, notes }) => {
    const job = await run(async (job) => {
      await job.call("a", charge, { note: "a" });
      try {
        await job.step("flaky", () => job.attempt > 1 || fail(new Error("down")));
      } catch (error) {
        await job.call("cleanup", charge, { note: "cleanup" });
        throw error;
      }
      return job.version("change", 2);
    });
    assert.equal([job.result, await notes()], [2, ["a", "cleanup"]]);
  });
}

const MACHINES = [locks, kv, viewstampJobs, ledger];

test("a worker needs the rights of the queue and of the command, and a missing one is the step's error", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { machines: MACHINES, secret });
  const rights = ["viewstampJobs:write:q", "ledger:write:ada"];
  const credential = await issueCredential({ secret, subject: "worker", rights });
  const options = { ...PATIENT_CLIENT, cluster: cluster.urls, credential };
  await using jobs = await connectJobs(options);
  await using client = await connect({ ...options, machine: ledger });
  jobs.work("q", async (job) => [
    await job.call("other", client.charge, { note: "bob" }).catch(String),
    await job.call("own", client.charge, { note: "ada" }),
  ]);
  const { id } = await jobs.add("q", 0);
  const [refusal, reply] = (await jobs.result("q", id)) as Loose;
  assert.match(refusal, /ledger\.charge.*ledger:write:bob/);
  assert.is(reply, 1);
});

test("a command of another cluster's client is refused", async () => {
  const openNew = async (id: string) =>
    open({ ...PATIENT_CLIENT, cluster: (await Cluster.ready([id], { machines: MACHINES })).urls, machines: [ledger] });
  await using own = await openNew("a");
  await using other = await openNew("b");
  own.jobs.work("q", (job) => codeOf(job.call("a", other.machines.ledger.charge, { note: "a" })));
  assert.is(await own.jobs.result("q", (await own.jobs.add("q", 0)).id), "WrongCluster");
  for (const { machines } of [own, other]) assert.equal(await machines.ledger.notes(), []);
});

test("at the quota a call that stores is refused as the step's error, and one that deletes goes on", async () => {
  const cluster = await Cluster.ready(["a"], { machines: MACHINES, maxStateBytes: 2_000_000 });
  await using app = await open({ ...PATIENT_CLIENT, cluster: cluster.urls });
  const { id } = await app.jobs.add("q", 0);
  const value = "x".repeat(50_000);
  for (let n = 0; (await codeOf(app.kv.put({ key: `k${n}`, value }))) !== "QuotaExceeded"; n++);
  app.jobs.work("q", async (job) => [
    await codeOf(job.call("put", app.kv.put, { key: "more", value })),
    await job.call("delete", app.kv.delete, "k0").then(() => "deleted"),
  ]);
  assert.equal(await app.jobs.result("q", id), ["QuotaExceeded", "deleted"]);
  assert.equal([await app.kv.get("more"), await app.kv.get("k0")], [undefined, undefined]);
});

function callBody(attempt: object, body: Uint8Array): Uint8Array {
  return encodeCall("~system", "call", { step: { ...attempt, from: 0, maxBytes: 9999, name: "a" }, body }, 7).slice();
}

test("a call declares both rights, and counts as growth even if its command does not", () => {
  const { machine } = new SteppedMachines(MACHINES);
  const access = machine.access(
    "command",
    callBody({ queue: "q", id: "j", token: 1n }, encodeCall("kv", "delete", "k")),
  );
  assert.equal(
    access.needs.map((need: Loose) => `${need.machine}:${need.mode}:${need.name}`),
    ["viewstampJobs:write:q", "kv:write:k"],
  );
  assert.equal([access.grows, access.reserve], [true, WORK_RESERVE]);
});

test("a call changes nothing before feature level 7, or if its command is one of the jobs machine", () => {
  const charge = () => encodeCall("ledger", "charge", { note: "a" });
  const cancel = () => encodeCall("viewstampJobs", "cancel", { queue: "q", id: "j" });
  for (const [level, command, code] of [
    [6, charge, "WrongMachine"],
    [7, cancel, "InvalidInput"],
  ] as const) {
    const machines = new SteppedMachines(MACHINES, level);
    const body = callBody(machines.begin("j"), command());
    const before = machines.state;
    const { reply } = machines.machine.apply(body, SESSION, machines.next());
    assert.equal([(decodeReply(reply) as Loose).code, machines.state], [code, before]);
  }
});

test.run();
