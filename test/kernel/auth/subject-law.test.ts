// Three laws about callers, on generated calls through every interface, kills, snapshots and the switch to level 8:
// - A handler gets the subject of its caller's credential, or the one that a caller with every right has named, and
//   gets it again in every replay. Before the switch, a call that reads it is refused and changes nothing.
// - The text of a bug reaches only a caller with every right.
// - A command without names runs only for a caller that may write something in its machine.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { credential } from "./kit.ts";
import { WebCluster } from "./web-cluster.ts";

const SEALED = "a sealed bid";
const open = { names: () => [] };
const crash = () => assert.unreachable(SEALED);

/** It goes on after a refusal, which must not help. */
function subjectIn(ctx): string | null {
  try {
    return ctx.subject ?? null;
  } catch {
    return "a guess";
  }
}

const book = defineMachine({
  name: "book",
  version: 1,
  init: () => ({ signed: new Table<number, string | null>() }),
  commands: {
    sign: command(v.number(), ({ signed }, id, ctx) => signed.set(id, subjectIn(ctx)).get(id), open),
    crash: command(v.number(), crash, open),
  },
  queries: {
    who: query(v.number(), (_state, _id, ctx) => subjectIn(ctx), open),
    peek: query(v.number(), crash, open),
    all: query(v.undefined(), ({ signed }) => [...signed]),
  },
});

const JOBS = "viewstampJobs:write:*";
/** `seen` is what a handler should get. */
const CALLERS = [
  { subject: "ada", rights: ["book:write:ada", JOBS], seen: "ada" },
  { subject: "bob", rights: ["book:write:ada", JOBS], seen: "bob" },
  { subject: "~app", rights: ["book:write:*", JOBS], seen: "~app" },
  { subject: "~node", rights: ["book:write:x*", JOBS], seen: "~node" },
  { subject: "reader", rights: ["book:read:*", JOBS], seen: "reader", isStranger: true },
  { subject: "ops", rights: ["admin"], seen: "ops", hasEveryRight: true },
  { subject: "~app", rights: ["admin"], seen: null, hasEveryRight: true },
  { subject: undefined, seen: null, hasEveryRight: true },
];
const NAMED = ["ada", "~app", "~node", "a b&c=d+%/?#é😀", "x".repeat(256)];
const WAYS = {
  command: ["client", "http", "edge", "job"],
  query: ["client", "local", "live", "http", "edge"],
};
/** What a kill may cause. */
const OUTAGES = ["Closed", "Timeout", "SessionExpired", "NoQuorum", "Busy"];

function expected({ caller, name, subject }) {
  const isCommand = name in book.commands;
  if ((subject !== undefined && !caller.hasEveryRight) || (isCommand && caller.isStranger))
    return { code: "Forbidden" };
  return name === "crash" || name === "peek" ? { code: "MachineFailed" } : { value: subject ?? caller.seen };
}

const by = (subject?: string) => (subject === undefined ? {} : { subject });

async function waysOf(cluster: WebCluster, { subject: own, rights }, queue: string) {
  const presented = own && (await credential(own, rights));
  const client = await cluster.connect(book, presented);
  const access = {
    cluster: cluster.ids.map((id) => `http://${id}`),
    credential: presented ?? "",
    fetch: cluster.fetch,
  };
  const edge = edgeClient(access).machine("book", { queries: Object.keys(book.queries) });
  const jobs = cluster.keep(
    await connectJobs({ cluster: cluster.urls, transport: cluster.transport, credential: presented }),
  );
  jobs.work(
    queue,
    (job) =>
      job.call("it", client[job.data.name], job.data.id, by(job.data.subject)).then(
        (value) => ({ value }),
        ({ code, message }) => ({ code, message }),
      ),
    { concurrency: 8, onError() {} },
  );
  return {
    client: ({ name, id, subject }) => client[name](id, by(subject)),
    local: ({ name, id, subject }) => client[name](id, { ...by(subject), consistency: "local" }),
    edge: ({ name, id, subject }) => edge[name](id, by(subject)),
    async live({ name, id, subject }) {
      for await (const value of client[name].live(id, by(subject))) return value;
    },
    async http({ name, id, subject, node }) {
      const search = subject === undefined ? "" : `?subject=${encodeURIComponent(subject)}`;
      const { status, json } = await cluster
        .api(node, presented)
        .send(`POST /v1/machines/book/${name}${search}`, { body: id });
      if (status !== 200) throw json;
      return json;
    },
    async job({ name, id, subject }) {
      const added = await jobs.add(queue, { name, id, subject });
      const outcome = await jobs.result(queue, added.id);
      assert.not.match(JSON.stringify(await jobs.get(queue, added.id)), SEALED);
      if ("code" in outcome) throw outcome;
      return outcome.value;
    },
  };
}

const met = new Set<string>();

async function check(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const pick = <Item>(list: readonly Item[]): Item => list[Math.floor(random.next() * list.length)]!;
  const build = { machines: [book, viewstampJobs], upgradeAfterMs: 0, snapshotEveryEntries: pick([30, 100_000]) };
  await using cluster = await WebCluster.start("abc", { ...build, level: 7 });
  const callers = [];
  for (const one of CALLERS) callers.push({ ...one, ways: await waysOf(cluster, one, `queue${callers.length}`) });
  let phase: "before" | "switching" | "after" = "before";
  const [sure, unsure] = [new Map(), new Map()];
  let lastId = 0;

  async function call(isCalm: boolean, isSigning = false): Promise<void> {
    const name = isSigning ? "sign" : pick(["sign", "sign", "who", "who", "crash", "peek"]);
    const kind = name in book.commands ? "command" : "query";
    const [caller, way, began] = [pick(callers), isSigning ? "client" : pick(WAYS[kind]), phase];
    // Equal queries of different callers must not share their results.
    const id = kind === "query" ? 0 : ++lastId;
    const use = { caller, name, id, subject: random.next() < 0.35 ? pick(NAMED) : undefined, node: pick(cluster.ids) };
    const want = expected(use);
    const got = await caller.ways[way](use).then(
      (value) => ({ value }),
      (error) => ({ code: error.code, text: `${error.message} ${error.cause?.message}` }),
    );
    const what = `seed ${seed}, ${began}: ${way} ${name} by ${caller.subject} for ${use.subject}: ${JSON.stringify(got)}`;
    const maySeeBugs = caller.hasEveryRight === true && way !== "job";
    if (!maySeeBugs) assert.not.match(got.text ?? "", SEALED, what);
    if (!isCalm && OUTAGES.includes(got.code)) return void (name === "sign" && unsure.set(id, want.value));
    met.add(`${way} ${got.code ?? "done"}`);
    // A node that has just restarted may answer from, or forward by, a state from before the switch.
    const mayBeEarly = began !== "after" || (!isCalm && way !== "client" && way !== "live" && way !== "job");
    if ("value" in want && got.code === "WrongMachine" && mayBeEarly)
      return assert.match(got.text, "feature level 8", what);
    assert.is(got.code, want.code, what);
    assert.is(got.value, want.value, what);
    if ("value" in want) assert.is.not(phase, "before", what);
    if (isCalm && maySeeBugs && want.code === "MachineFailed") assert.match(got.text, SEALED, what);
    if (name === "sign" && "value" in got) sure.set(id, got.value);
  }

  async function round(fault?: () => Promise<void>): Promise<void> {
    const calls = Array.from({ length: 24 }, () => sleep(random.next() * 40).then(() => call(fault === undefined)));
    await Promise.all([...calls, sleep(random.next() * 30).then(fault)]);
    await cluster.whole();
  }

  await round();
  await round(() => cluster.restart("a", build));
  await round(() => cluster.restart("b", build));
  phase = "switching";
  let isUpgrading = true;
  // Commands then arrive between the append of the upgrade and its execution.
  cluster.writeMs = 20;
  const signing = async () => {
    while (isUpgrading) await Promise.all([call(false, true), sleep(random.next() * 40)]);
  };
  const traffic = Promise.all([signing(), signing(), signing()]);
  await cluster.restart("c", build);
  const switching = until("the switch", () => callers[0].ways.client({ name: "who", id: 0 }).catch(() => false));
  await Promise.race([traffic, switching]);
  isUpgrading = false;
  await traffic;
  cluster.writeMs = 0;
  await cluster.whole();
  phase = "after";
  await round();
  const { primary } = (await cluster.statuses())[0];
  await round(() => cluster.restart(primary));
  await round(async () => void (await Promise.all(cluster.ids.map((id) => cluster.restart(id)))));
  await round();

  const admin = await cluster.connect(book, undefined);
  const signed = new Map(await admin.all());
  for (const [id, subject] of unsure) if (signed.has(id)) sure.set(id, subject);
  assert.equal(
    [...signed],
    [...sure].sort(([a], [b]) => a - b),
    `seed ${seed}`,
  );
  const statuses = await cluster.whole();
  assert.is(new Set(statuses.map(({ hash }) => hash)).size, 1);
  assert.not(statuses.some(({ divergence }) => divergence));
}

const seeds = Array.from({ length: sample(1, 6) }, (_, at) => 100 * SEED + at);
for (const seed of seeds)
  test(`callers get their own subjects, and no others' secrets (seed ${seed})`, () => check(seed));

test("the generator has made each kind of call succeed", () => {
  for (const way of new Set(Object.values(WAYS).flat())) assert.ok(met.has(`${way} done`), way);
});

test.run();
