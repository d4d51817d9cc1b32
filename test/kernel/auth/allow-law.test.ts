// The law of `allow`, on generated calls of every kind of caller through every interface: a call runs exactly if the
// table below admits its caller. Any other is `NotAllowed` and changes nothing, and only a function's refusal is logged.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { test } from "../../harness/virtual-time.ts";
import { credential } from "./kit.ts";
import { WebCluster } from "./web-cluster.ts";

function isMember({ members }, _input, ctx) {
  if (ctx.subject === "eve") throw new MachineError("BANNED");
  return members.has(ctx.subject);
}

const RULES = { anyone: "anyone", user: "user", member: isMember, server: "server" };
const sign = ({ signed }, id, ctx) => signed.set(id, { ...ctx }.subject ?? null).get(id);
const who = (_state, _id, ctx) => ctx.subject ?? null;
const callsOf = (prefix, make, handler) =>
  Object.fromEntries(
    Object.entries(RULES).map(([rule, allow]) => [prefix + rule, make(v.number(), handler, { allow })]),
  );

const club = defineMachine({
  name: "club",
  version: 1,
  init: () => ({ members: new Table(), signed: new Table() }),
  commands: {
    ...callsOf("do_", command, sign),
    toggle: command(v.string(), ({ members }, name) => void (members.delete(name) || members.set(name, true)), {
      allow: "server",
    }),
  },
  queries: {
    ...callsOf("ask_", query, who),
    all: query(v.undefined(), ({ signed }) => [...signed], { allow: "server" }),
  },
});

const street = defineMachine({
  name: "street",
  version: 1,
  init: () => ({ signed: new Table() }),
  commands: { do_undeclared: command(v.number(), sign) },
  queries: { ask_undeclared: query(v.number(), who), all: query(v.undefined(), ({ signed }) => [...signed]) },
});

const machineOf = (rule: string) => (rule === "undeclared" ? street : club);

/** Who may do what. `member` also needs the subject to be a member. */
const TABLE = {
  server: { undeclared: true, anyone: true, user: false, member: false, server: true },
  operator: { undeclared: true, anyone: true, user: true, member: true, server: true },
  user: { undeclared: true, anyone: true, user: true, member: true, server: false },
  visitor: { undeclared: false, anyone: true, user: false, member: false, server: false },
};

const RIGHTS = ["club:write:*", "street:write:*", "viewstampJobs:write:*"];
const CALLERS = [
  ...["ada", "eve", "~app", "~node"].map((name) => ({ name, rights: RIGHTS, kind: "user", subject: name })),
  { name: "ops", rights: ["admin"], kind: "operator", subject: "ops" },
  { name: "~app", rights: ["admin"], kind: "server", subject: null },
  { name: undefined, kind: "server", subject: null },
];
const NAMES = ["ada", "bob", "ops", "~app"];
const OPTIONS = [
  {},
  {},
  {},
  {},
  { subject: null },
  { subject: undefined },
  ...["ada", "ops", "eve"].map((subject) => ({ subject })),
];
const WAYS = {
  do_: ["client", "http", "edge", "job"],
  ask_: ["client", "local", "live", "store", "http", "edge"],
};

function expected(caller, options, rule: string, members: Set<string>) {
  const isNamed = "subject" in options;
  if (isNamed && options.subject === undefined) return { code: "InvalidOptions" };
  if (isNamed && caller.kind === "user") return { code: "Forbidden" };
  const { kind, subject } = isNamed ? { kind: options.subject === null ? "visitor" : "user", ...options } : caller;
  if (!TABLE[kind][rule]) return { code: "NotAllowed" };
  if (rule === "member" && subject === "eve") return { code: "BANNED", isLogged: true };
  if (rule === "member" && !members.has(subject)) return { code: "NotAllowed", isLogged: true };
  return { value: subject, isLogged: true };
}

/** A job's data cannot carry an `undefined` field everywhere, so it names the options by their position. */
function waysOfClients(clients, jobs, queue: string) {
  jobs.work(
    queue,
    ({ data: { machine, name, id, at }, call }) =>
      Promise.try(call, "it", clients[machine][name], id, OPTIONS[at]).then(
        (value) => ({ value }),
        ({ code }) => ({ code }),
      ),
    { onError() {} },
  );
  return {
    client: ({ machine, name, id, options }) => clients[machine][name](id, options),
    local: ({ machine, name, id, options }) => clients[machine][name](id, { ...options, consistency: "local" }),
    async live({ machine, name, id, options }) {
      for await (const value of clients[machine][name].live(id, options)) return value;
    },
    async store({ machine, name, id, options }) {
      const { promise, resolve, reject } = Promise.withResolvers();
      const leave = clients[machine][name]
        .store(id, options)
        .subscribe(({ value, error, isLive }) => (error ? reject(error) : isLive && resolve(value)));
      return await promise.finally(leave);
    },
    async job({ machine, name, id, options }) {
      const added = await jobs.add(queue, { machine, name, id, at: OPTIONS.indexOf(options) });
      const outcome = await jobs.result(queue, added.id);
      if ("code" in outcome) throw outcome;
      return outcome.value;
    },
  };
}

async function waysInto(cluster: WebCluster, { name: own, rights }, queue: string) {
  const presented = own && (await credential(own, rights));
  const clients = { club: await cluster.connect(club, presented), street: await cluster.connect(street, presented) };
  const edge = edgeClient({
    cluster: cluster.ids.map((id) => `http://${id}`),
    credential: presented ?? "",
    fetch: cluster.fetch,
  });
  const jobs = cluster.keep(
    await connectJobs({ cluster: cluster.urls, transport: cluster.transport, credential: presented }),
  );
  return {
    ...waysOfClients(clients, jobs, queue),
    edge: ({ machine, name, id, options }) => edge.machine(machine)[name](id, options),
    async http({ machine, name, id, options, node }) {
      const search = "subject" in options ? `?subject=${encodeURIComponent(options.subject ?? "")}` : "";
      const route = `POST /v1/machines/${machine}/${name}${search}`;
      const { status, json } = await cluster.api(node, presented).send(route, { body: id });
      if (status === 200) return json;
      assert.is(status, json.code === "BANNED" ? 409 : 403);
      throw json;
    },
  };
}

const met = new Set<string>();

/** `position` is the end of the log, if there is one. */
async function check(seed: number, callers, server, { nodes = [""], position, disturb }): Promise<void> {
  const random = new SeededRandom(seed);
  const pick = <Item>(list: readonly Item[]): Item => list[Math.floor(random.next() * list.length)]!;
  const members = new Set<string>();
  const signed = { club: [], street: [] };
  for (let id = 0; id < 500; id++) {
    if (random.next() < 0.1) {
      const name = pick(NAMES);
      await server.club.toggle(name);
      if (!members.delete(name)) members.add(name);
    }
    if (id % 200 === 199) await disturb?.();
    const [caller, prefix, rule] = [pick(callers), pick(Object.keys(WAYS)), pick(Object.keys(TABLE.user))];
    const way = pick(WAYS[prefix].filter((one) => one in caller.ways));
    // A URL has no `undefined`.
    const options = pick(OPTIONS.filter((one) => way !== "http" || one !== OPTIONS[5]));
    const machine = machineOf(rule).name;
    const want = expected(caller, options, rule, members);
    // A client's refused command leaves a skip in the log, and a job has entries of its own.
    const mustNotLog = position !== undefined && !want.isLogged && (way === "http" || way === "edge");
    const before = mustNotLog && (await position());
    const use = { machine, name: prefix + rule, id, options, node: pick(nodes) };
    const got = await Promise.try(caller.ways[way], use).then(
      (value) => ({ value }),
      ({ code, message }) => ({ code, message }),
    );
    const what = `seed ${seed}: ${way} ${use.name} by ${caller.name} for ${options.subject}: ${JSON.stringify(got)}`;
    assert.is(got.code, want.code, what);
    assert.is(got.value, want.value, what);
    if (mustNotLog) assert.is(await position(), before, what);
    if (prefix === "do_" && "value" in want) signed[machine].push([id, want.value]);
    met.add(`${way} ${got.code ?? "done"}`);
  }
  assert.equal({ club: await server.club.all(), street: await server.street.all() }, signed);
}

for (const seed of Array.from({ length: sample(1, 8) }, (_, at) => 100 * SEED + at)) {
  test(`a cluster runs exactly the calls that the table allows (seed ${seed})`, async () => {
    await using cluster = await WebCluster.start("abc", { machines: [club, street, viewstampJobs] });
    const callers = [];
    for (const one of CALLERS) callers.push({ ...one, ways: await waysInto(cluster, one, `queue${callers.length}`) });
    const server = { club: await cluster.connect(club, undefined), street: await cluster.connect(street, undefined) };
    await check(seed, callers, server, {
      nodes: cluster.ids,
      position: async () => Math.max(...(await cluster.whole()).map(({ applied }) => applied)),
      async disturb() {
        await cluster.restart((await cluster.statuses())[0].primary);
        await cluster.whole();
      },
    });
    assert.is(new Set((await cluster.whole()).map(({ hash }) => hash)).size, 1);
  });

  test(`openTest runs exactly the calls that the table allows (seed ${seed})`, async () => {
    await using app = await openTest({ machines: [club, street] });
    const server = { kind: "server", subject: null, ways: waysOfClients(app.machines, app.jobs, "queue") };
    await check(seed, [server], app.machines, {});
  });
}

test("the generator has made each interface both run and refuse a call", () => {
  for (const way of new Set(Object.values(WAYS).flat()))
    for (const end of ["done", "NotAllowed", "Forbidden"]) assert.ok(met.has(`${way} ${end}`), `${way} ${end}`);
});

test.run();
