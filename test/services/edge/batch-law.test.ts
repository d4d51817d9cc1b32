// The law of batches: whatever happens to nodes and requests, a command that succeeds has run exactly once, one that
// fails with a known outcome has not run, and no command runs twice. Each call gets its own reply. The reference is
// the list of ids that the machine has executed. SEEDS=N runs more seeds.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { MachineError } from "../../../src/entry/edge.ts";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { sample } from "../../harness/seeds.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { randomOf } from "../../kernel/storage/crash-disk.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { clientOf, isBatch, loseAnswer, never, type Sent, sleep, stopPrimary } from "./support.ts";

const SEEDS = Number(process.env.SEEDS ?? sample(1, 2));
const ROUNDS = 12;
const secret = "0123456789abcdef".repeat(4);

const ledger = defineMachine({
  name: "ledger",
  version: 1,
  init: () => ({ ids: "" }),
  commands: {
    record: command(v.number(), (state, id) => {
      if (id < 0) throw new MachineError("Negative", id);
      state.ids += `${id} `;
      return id;
    }),
  },
  queries: {
    ids: query(v.undefined(), (state) => state.ids),
    echo: query(v.tuple([v.number(), v.number()]), (_, [id, length]) => `${id}`.padEnd(length)),
  },
});

async function run(seed: number): Promise<void> {
  const random = randomOf(seed);
  const below = (limit: number) => Math.floor(random() * limit);
  const cluster = await Cluster.ready(["a", "b", "c"], { machines: [kv, ledger], secret });
  const credential = await issueCredential({ secret, subject: "app", rights: ["ledger:write:*"] });
  /** Requests that a proxy has kept, and delivers after their calls have ended. */
  const late: Sent[] = [];
  const status = (code: number) => new Response("no", { status: code });
  const faults: ((request: Sent) => Promise<Response>)[] = [
    loseAnswer,
    (request) => request.pass().then(never),
    (request) => request.pass().then(() => status(502)),
    () => Promise.reject(new TypeError("reset")),
    async (request) => {
      late.push(request);
      return random() < 0.3 ? never() : status(isBatch(request) && random() < 0.3 ? 404 : 504);
    },
    async (request) => {
      // A single reply has a length, so `fetch` itself notices when it is cut.
      if (!isBatch(request)) return loseAnswer(request);
      const response = await request.pass();
      const text = await response.text();
      return new Response(text.slice(0, below(text.length)), response);
    },
  ];
  const network = (request: Sent) => (random() < 0.35 ? faults[below(faults.length)](request) : request.pass());
  const expected = new Map<number, "once" | "never" | "atMostOnce">();
  let [lastId, batches] = [0, 0];

  const callOnce = async (client: ReturnType<typeof clientOf>): Promise<void> => {
    const calls = client.machine<typeof ledger>("ledger", { queries: ["echo"] });
    const [id, kind] = [++lastId, below(10)];
    const code = (error) => error.code;
    if (kind === 0)
      return assert.equal(await calls.record(-id).catch(({ code, data }) => [code, data]), ["Negative", -id]);
    if (kind === 1) return assert.is(await calls.record(`${id}` as never).catch(code), "InvalidInput");
    if (kind === 2) return assert.is(await client.kv.put({ key: "k", value: "" }).catch(code), "Forbidden");
    if (kind === 3) return assert.is(Number(await calls.echo([id, random() < 0.2 ? 100_000 : 0])), id);
    const stop = new AbortController();
    const options = kind === 4 ? { signal: stop.signal } : kind === 5 ? { timeoutMs: 1 + below(100) } : {};
    const pending = calls.record(id, options);
    if (kind === 4) void sleep(below(30)).then(() => stop.abort({ code: "Aborted", outcomeUnknown: true }));
    const outcome = await pending.catch((error) => error);
    if (typeof outcome === "number") assert.is(outcome, id);
    else assert.is(outcome.code, { 4: "Aborted", 5: "Timeout" }[kind], outcome.message);
    expected.set(id, outcome === id ? "once" : outcome.outcomeUnknown ? "atMostOnce" : "never");
  };

  const killedIn = below(ROUNDS);
  const round = async (at: number): Promise<void> => {
    const client = clientOf(cluster, network, { credential, silenceMs: 150, timeoutMs: 120_000 });
    // The second wave acknowledges the answers of the first.
    for (const wave of [0, 1]) {
      const calls = Array.from({ length: 2 + below(random() < 0.15 ? 200 : 20) }, () => callOnce(client));
      await Promise.all([...calls, at === killedIn && wave === 0 && sleep(below(20)).then(() => stopPrimary(cluster))]);
    }
    batches += client.sent.filter(isBatch).length;
  };
  for (let at = 0; at < ROUNDS; at += 4) await Promise.all([at, at + 1, at + 2, at + 3].map(round));
  await Promise.allSettled(late.map(async (request) => (await request.pass({ signal: null })).text()));

  const ids = await clientOf(cluster, undefined, { credential }).machine<typeof ledger>("ledger").ids();
  const executed = ids.split(" ").slice(0, -1).map(Number);
  assert.is(new Set(executed).size, executed.length, "a command ran twice");
  for (const id of executed) assert.ok(["once", "atMostOnce"].includes(expected.get(id)), `${id} ran`);
  for (const [id, outcome] of expected) assert.ok(outcome !== "once" || executed.includes(id), `${id} is lost`);
  assert.ok(batches >= ROUNDS && executed.length > ROUNDS);
}

onPacedClock(test);
test.after.each(cleanUp);

for (let seed = 1; seed <= SEEDS; seed++) test(`each command runs once, seed ${seed}`, () => run(seed));

test.run();
