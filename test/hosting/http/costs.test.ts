// The law: a node's counts for each call of a user's machine equal a tally of the calls that reached that node.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential } from "../../../mod.ts";
import { clusterCosts, offersOf } from "../../../src/hosting/http/dashboard/page/costs.ts";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { startCore } from "../../../src/kernel/client/core.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { systemEnvironment as environment } from "../../../src/kernel/time/environment.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { viewstampWith } from "../../cli/support.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { fc } from "../../harness/properties.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { hostAt } from "../../kernel/machine/support.ts";
import { CoreCluster } from "../../kernel/rsm/core-cluster.ts";
import { open } from "../../kernel/rsm/kit.ts";
import { Api } from "./api.ts";
import { Cluster, seriesOf } from "./cluster.ts";
import { closeAll, closedAfterwards } from "./dashboard/rig.ts";
import { tracker, tracker2 } from "./tracker.ts";

onPacedClock(test);
test.after.each(closeAll);

const NODES = { suspectMs: PATIENT_NODE.suspectMs, machines: [kv, tracker], observer() {} };
const clientOf = async (cluster: Cluster, credential?: string) =>
  closedAfterwards(await connect({ ...PATIENT_CLIENT, cluster: cluster.urls, machine: tracker, credential }));
const statusesOf = (cluster: Cluster) => Promise.all([...cluster.replicas.values()].map((node) => node.status()));
async function costsOf(cluster: Cluster, name: string) {
  const { commands, queries } = clusterCosts(await statusesOf(cluster), "tracker");
  return [...commands, ...queries].find((one) => one.name === name) as (typeof queries)[number];
}

test("generated calls over a connection, over HTTP and from the CLI are each counted once", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a", "b", "c"], { ...NODES, secret });
  const rights = { server: "admin", ada: "tracker:write:*", bob: "tracker:write:*", outsider: "kv:read:*" };
  const callers = {};
  for (const [subject, right] of Object.entries(rights)) {
    const credential = await issueCredential({ secret, subject, rights: [right] });
    const options = { cluster: cluster.urls, credential, transport: webSocket(), environment, machines: [] };
    callers[subject] = {
      core: closedAfterwards(startCore({ ...PATIENT_CLIENT, ...options })),
      cli: (...args: string[]) =>
        viewstampWith({ VIEWSTAMP_CLUSTER: cluster.urls.join(), VIEWSTAMP_CREDENTIAL: credential }, "call", ...args),
      api: (id: string) => new Api(cluster.addresses[id], credential),
    };
  }
  const issue = (title: unknown) => ({ id: 1, owner: "ada", title });
  const calls = [
    ...["fine", "", "crash", 7].map((title) => ({ name: "file", input: issue(title), fails: () => title !== "fine" })),
    { name: "fill", input: 2, fails: () => false },
    { name: "ownedBy", input: "ada", fails: () => false },
    { name: "ownedBy", input: 7, fails: () => true },
    { name: "secret", input: undefined, fails: (subject: string) => subject !== "ada" },
  ];
  const tally = Object.fromEntries(calls.map(({ name }) => [name, { runs: 0, refusals: 0, denials: 0 }]));
  const ways = fc.constantFrom("connection", "CLI", "a", "b", "c");
  const steps = fc.tuple(fc.constantFrom(...calls), fc.constantFrom(...Object.keys(rights)), ways, fc.boolean());
  const fromCli = calls.flatMap((call) => ["ada", "outsider"].map((subject) => [call, subject, "CLI", false] as const));
  const all = [...(await fc.sample(steps, 150)), ...fromCli];
  for (const [at, [{ name, input, fails }, subject, way, hasKey]] of all.entries()) {
    const { core, api, cli } = callers[subject];
    const isCommand = name in tracker.commands;
    const headers = hasKey && isCommand ? { "Idempotency-Key": `${at}` } : {};
    const isOk =
      way === "connection"
        ? await core[isCommand ? "execute" : "ask"]("tracker", name, input).then(
            () => true,
            () => false,
          )
        : way === "CLI"
          ? (await cli(`tracker.${name}`, ...(input === undefined ? [] : [JSON.stringify(input)]))).code === 0
          : (await api(way).send(`POST /v1/machines/tracker/${name}`, { body: JSON.stringify(input), headers }))
              .status < 300;
    const isDenied = subject === "outsider" || (name === "fill" && subject !== "server");
    assert.is(isOk, !isDenied && !fails(subject), `${name} by ${subject} over ${way}`);
    tally[name][isDenied ? "denials" : "runs"]++;
    if (!isDenied && !isOk) tally[name].refusals++;
  }
  for (const [name, expected] of Object.entries(tally)) {
    const { runs, refusals, denials } = await costsOf(cluster, name);
    assert.equal({ runs, refusals, denials }, expected, name);
  }
});

test("a query's watchers, reruns and unchanged reruns are those of its live queries and stores", async () => {
  const cluster = await Cluster.ready(["a"], NODES);
  const [writer, reader, late] = [await clientOf(cluster), await clientOf(cluster), await clientOf(cluster)];
  const figures = async (name: string) => {
    const { watchers, reruns, unchangedReruns } = await costsOf(cluster, name);
    return [watchers, reruns, unchangedReruns].join();
  };
  const reach = (name: string, wanted: string) =>
    until(`${name} has ${wanted}`, async () => (await figures(name)) === wanted);
  await writer.file({ id: 1, owner: "ada", title: "one" });
  const stores = [reader.owners.store(), reader.ownedBy.store("ada"), reader.ownedBy.store("bob")];
  let results = 0;
  const ends = stores.map((store) => store.subscribe(({ value }) => void (value && results++)));
  await until("each store has a result", () => results >= 3);
  assert.equal([await figures("owners"), await figures("ownedBy")], ["1,0,0", "2,0,0"]);

  await writer.file({ id: 2, owner: "ada", title: "two" });
  await reach("owners", "1,1,1");
  await reach("ownedBy", "2,1,0");
  await writer.file({ id: 3, owner: "eve", title: "three" });
  await reach("owners", "1,2,1");

  // The cached result has gone by then, so the new watcher needs a run of its own.
  await new Promise<void>((waited) => environment.setTimer(2000, waited));
  const live = late.owners.live();
  assert.equal((await live.next()).value, ["ada", "eve"]);
  const next = live.next();
  await reach("owners", "2,2,1");
  await writer.file({ id: 4, owner: "bob", title: "four" });
  await next;
  await live.return();
  await reach("owners", "1,3,1");
  await reach("ownedBy", "2,2,0");
  ends[0]();
  await reach("owners", "0,3,1");
  await reader.close();
  await reach("ownedBy", "0,2,0");
});

test("the figures need the right to read the whole machine, and no client can add a label", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...NODES, secret });
  const issue = (right: string) => issueCredential({ secret, subject: "prometheus", rights: [right] });
  const metricsFor = async (right: string) => {
    const { text } = await cluster.get("a", "/metrics", `Bearer ${await issue(right)}`);
    return Object.entries(seriesOf(text)).filter(([name]) => /^viewstamp_(call|query|index)_/.test(name));
  };
  const before = await metricsFor("tracker:read:*");
  const options = { ...PATIENT_CLIENT, cluster: cluster.urls, transport: webSocket(), environment, machines: [] };
  for (const right of ["admin", "kv:read:*"]) {
    const core = closedAfterwards(startCore({ ...options, credential: await issue(right) }));
    for (const name of ["unknown", "__proto__", "file"]) await core.ask("tracker", name, 1).catch(() => {});
    for (const name of ["unknown", "owners"]) await core.execute("tracker", name, 1).catch(() => {});
    await core.ask("kv", "get", "key");
  }
  assert.equal(await metricsFor("tracker:read:*"), before);

  await (await clientOf(cluster, await issue("admin"))).fill(2000);
  const series = Object.fromEntries(await metricsFor("tracker:read:*"));
  const labels = '{machine="tracker",kind="command",call="fill"}';
  assert.is(series[`viewstamp_call_runs_total${labels}`], 1);
  assert.ok(series['viewstamp_index_bytes{machine="tracker",table="issues",index="byOwner"}'] > 2000);
  for (const right of ["kv:read:*", "tracker:read:some/*", "tracker:write:one"]) {
    assert.equal(await metricsFor(right), [], right);
    const credential = await issue(right);
    assert.equal((await new Api(cluster.urls[0], credential).ok("GET /status")).costs, []);
    assert.equal(
      (await clusterStatus(cluster.urls, environment, webSocket(), HANG_MS, credential))[0].status.costs,
      [],
    );
  }
});

test("a call's time is that of its own handler", () => {
  const host = hostAt(tracker);
  const stopwatch = {
    spentMs: 0,
    time(_machine, _work, run, name) {
      stopwatch.spentMs += name === "fill" ? 5 : 0.25;
      return run();
    },
  };
  host.machine.costs.timeWith(stopwatch);
  for (const count of [1, 2]) host.value("tracker", "fill", count);
  host.ask("tracker", "owners");
  const [{ commands, queries }] = host.machine.costs.report();
  assert.equal(
    [...commands, ...queries].map(({ name, ms }) => `${name} ${ms}`),
    ["file 0", "fill 10", "ownedBy 0", "owners 0.25", "secret 0"],
  );
});

test("a restarted node does not count the commands that it replays", () => {
  const world = new CoreCluster(["a"], {}, undefined, {}, () => replicated(withSystem(tracker)));
  const serves = () => world.until("a serves", () => world.node("a").core.acceptsRequests, 5000);
  const fill = (count: number) => {
    const [session, body] = [open(world, "a", 600_000), encodeCall("tracker", "fill", count)];
    world.client("a", { type: "request", session, number: 1, acknowledgedThrough: 0, skip: false, body });
    world.run(10);
    const [{ commands, indexes }] = world.node("a").core.status().costs;
    return { runs: commands[1].runs, rows: indexes[0].entries };
  };
  serves();
  assert.equal(fill(3), { runs: 1, rows: 3 });
  world.kill("a");
  world.restart("a");
  serves();
  assert.equal(fill(1), { runs: 1, rows: 3 });
});

test("an index of a coming version shows its progress, and the nodes' offers stand beside the running version", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], NODES);
  await (await clientOf(cluster)).fill(500);
  const id = await cluster.deployToBackup([kv, tracker2]);
  const indexes = async () => clusterCosts(await statusesOf(cluster), "tracker").indexes;
  await until("the index is built", async () => (await indexes())[1]?.builds[0].built === 1);
  assert.equal(
    (await indexes()).map(({ name, entries, builds }) => ({ name, entries, builds })),
    [
      { name: "byOwner", entries: 500, builds: [] },
      { name: "byTitle", entries: 500, builds: [{ node: id, built: 1 }] },
    ],
  );
  assert.equal(
    offersOf(await statusesOf(cluster), "tracker").map(({ version, nodes }) => [version, nodes]),
    [
      [1, ["a", "b", "c"].filter((one) => one !== id)],
      [2, [id]],
    ],
  );
});

test("the progress of a build rises from 0 to 1, and its memory ends as that of the running index", () => {
  const host = hostAt(tracker2);
  host.machine.begin(host.machine.versions.map((one) => (one.name === "tracker" ? { ...one, version: 1 } : one)));
  host.value("tracker", "fill", 3000);
  const byTitle = () => host.machine.costs.report()[0].indexes.find(({ name }) => name === "byTitle");
  const seen = [];
  for (const steps = host.machine.draftIndexes(); steps.next().done !== true;) seen.push(byTitle().built);
  assert.equal(
    seen,
    seen.toSorted((a, b) => a - b),
  );
  assert.ok(seen[0] < 0.1 && new Set(seen).size > 10, `${seen}`);
  const { built, ...drafted } = byTitle();
  assert.is(built, 1);
  host.machine.upgrade(host.machine.versions.map((one) => (one.name === "tracker" ? { ...one, version: 2 } : one)));
  assert.equal(byTitle(), drafted);
});

test.run();
