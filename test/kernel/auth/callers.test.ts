// The cases around subjects and bugs that the generator of subject-law.test.ts does not make.

import { inspect } from "node:util";
import { test as realTest } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { loadPlatform } from "../../../src/hosting/setup/platform.ts";
import { nodeCredential } from "../../../src/kernel/auth/node-credential.ts";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { decodeReply } from "../../../src/kernel/protocol/calls.ts";
import { subjectPrefix, wrapCall } from "../../../src/kernel/protocol/subject.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { keyed } from "../../hosting/http/api.ts";
import { hostAt } from "../machine/support.ts";
import { bodyOf, credential, outcome, resultOf, SECRET, TestNode } from "./kit.ts";
import { WebCluster } from "./web-cluster.ts";

const open = { names: () => [] };
const inHooks: unknown[] = [];
const desk = defineMachine({
  name: "desk",
  version: 1,
  init: () => ({ due: undefined, last: undefined }),
  commands: {
    who: command(v.any(), (state, _input, ctx) => (state.last = ctx.subject), open),
    log: command(v.any(), (_state, _input, ctx) => `${inspect(ctx)} ${JSON.stringify({ ...ctx })}`, open),
    wake: command(v.any(), (state, _input, ctx) => void (state.due = ctx.now), open),
  },
  queries: {
    whose: query(v.any(), (_state, _input, ctx) => ctx.subject, open),
    show: query(v.any(), (_state, _input, ctx) => `${inspect(ctx)} ${JSON.stringify({ ...ctx })}`, open),
    rights: query(v.string(), (_state, how, ctx) => (how === "list" ? ctx.readable.length : ctx.mayRead("x"))),
  },
  deadline: (state) => state.due,
  tick(state, ctx) {
    state.due = undefined;
    inHooks.push(ctx.subject);
  },
  sessionEnded: (_state, _session, ctx) => void inHooks.push(ctx.subject),
  gauges: (_state, ctx) => inHooks.push(ctx.subject) && [],
});

const codeOf = (call: Promise<unknown>) => call.then(String, ({ code }) => code);

test("before level 9, logging a command's context does not read its subject, and hooks have none", () => {
  for (const level of [7, 8]) {
    const host = hostAt(desk, level);
    const run = (name: string) =>
      decodeReply(host.machine.apply(bodyOf(name, 0), "1.1", { ...host.context(), subject: "grace" }).reply);
    assert.not.match(run("desk.log").value, "grace");
    const shown = decodeReply(host.machine.query(bodyOf("desk.show", 0), 0, { subject: "grace" })).value;
    assert.is(shown.includes("grace"), level === 8);
    run("desk.wake");
    assert.is(run("desk.who").code, level === 7 ? "WrongMachine" : undefined);
    host.tick();
    host.endSession("1.1");
    host.machine.report();
    assert.equal(inHooks.splice(0), [undefined, undefined, undefined]);
    assert.equal(host.faults, []);
  }
});

test("a query tells whether it has read its caller's subject or rights", () => {
  const reads = (name: string, input: unknown) => {
    let hasRead = false;
    hostAt(desk).machine.query(bodyOf(name, input), 0, { onCallerRead: () => (hasRead = true) });
    return hasRead;
  };
  assert.ok(reads("desk.whose", 0) && reads("desk.rights", "list") && reads("desk.rights", "one"));
  assert.not(reads("desk.rights", 0));
});

realTest("no bytes that a client sends give it another subject", async () => {
  const node = await TestNode.start({ secret: SECRET, machines: [desk] });
  try {
    const eve = await node.login("eve", ["desk:write:*", "~system:write:*"]);
    const before = await node.position();
    const send = (body: Uint8Array) =>
      eve.exchange({ type: "request", session: eve.session, number: 1, acknowledgedThrough: 0, skip: false, body });
    for (const name of ["desk.who", "desk.whose"]) {
      const body = bodyOf(name, 0);
      const gateway = bodyOf(
        "~system.gateway",
        name === "desk.whose" ? { body } : { type: "call", subject: "ada", body },
      );
      const prefixed = Uint8Array.from([...subjectPrefix("ada"), ...body]);
      const wrapped = ["ada", undefined, null, ""].flatMap((subject) =>
        [false, true].map((isServer) => wrapCall({ subject, isServer }, body)),
      );
      for (const forged of [...wrapped, prefixed, gateway]) {
        assert.is(outcome(await send(forged)), "FORBIDDEN");
        assert.is(outcome(await eve.ask({ type: "query", consistency: "local", body: forged })), "FORBIDDEN");
        assert.is(outcome(await eve.ask({ type: "subscribe", known: "", body: forged })), "FORBIDDEN");
      }
    }
    assert.equal(await node.position(), before);
    assert.is(resultOf(await eve.command("desk.who", 0)), "eve");

    // A node of 0.16.0 forwards like this until it has executed its switch.
    const { security } = await loadPlatform({ secret: SECRET });
    const forwarder = await node.connect(nodeCredential((data) => security.sign("node", data), Date.now()));
    await forwarder.open();
    const query = await forwarder.query("desk.whose", 0);
    const call = await forwarder.command("~system.gateway", {
      type: "call",
      subject: "ada",
      body: bodyOf("desk.who", 0),
    });
    for (const { body } of [query, call]) assert.match(decodeReply(body).text, "the node that forwarded this request");
  } finally {
    await node.replica.kill();
  }
});

test("a subject that is no name is refused, and nothing is sent", async () => {
  await using app = await openTest({ machines: [desk] });
  const edge = edgeClient({ cluster: "http://a", fetch: assert.unreachable }).machine("desk");
  for (const subject of ["", undefined, 7, "x".repeat(257), "\ud800"]) {
    for (const call of [app.machines.desk.who, app.machines.desk.whose, edge.who])
      assert.is(await codeOf(call(0, { subject })), "InvalidOptions");
    assert.throws(() => app.machines.desk.whose.live(0, { subject }), /subject (must be|is undefined)/);
  }
});

test("openTest passes the subject to commands, queries, live queries and job.call", async () => {
  await using app = await openTest({ machines: [desk] });
  const { who, whose } = app.machines.desk;
  app.jobs.work("q", (job) => job.call("who", who, 0, job.data));
  for (const options of [{ subject: "ada" }, {}]) {
    const inJob = await app.jobs.result("q", (await app.jobs.add("q", options)).id);
    const all = [await who(0, options), await whose(0, options), (await whose.live(0, options).next()).value, inJob];
    assert.equal(all, Array(4).fill(options.subject));
  }
});

test("the subject is part of an idempotent request", async () => {
  await using cluster = await WebCluster.start("a", { machines: [desk] });
  const api = cluster.api("a", await credential("ops", ["admin"]));
  const route = "POST /v1/machines/desk/who";
  for (let time = 0; time < 2; time++) assert.is(await api.ok(`${route}?subject=ada`, keyed("k", 0)), "ada");
  for (const search of ["?subject=bob", ""])
    assert.is(await api.outcome(route + search, keyed("k", 0)), "422 IdempotencyKeyReused");
  assert.is(await api.outcome(`${route}?subject=`, { body: 0 }), "403 NotAllowed");
});

test("the first call after a single node's start waits for the switch that is under way", async () => {
  await using cluster = await WebCluster.start("a", { machines: [desk], level: 7 });
  const ada = await cluster.connect(desk, await credential("ada", ["desk:write:ada"]));
  assert.is(await codeOf(ada.who(0)), "WrongMachine");
  const calls = sleep(0).then(() => Promise.all([ada.who(0), ada.whose(0)]));
  await cluster.restart("a", { machines: [desk], upgradeAfterMs: 0 });
  assert.equal(await calls, ["ada", "ada"]);
});

test("the routes for keys give a user's own kv its caller's subject, and hide its bugs from a watch", async () => {
  let isBroken = false;
  const own = defineMachine({
    ...kv,
    version: 3,
    previous: kv,
    migrate: (state) => state,
    commands: { ...kv.commands, delete: command(v.string(), (_state, _key, ctx) => ctx.subject) },
    queries: {
      ...kv.queries,
      scan: query(kv.queries.scan.schema, (...all) =>
        isBroken ? assert.unreachable("sealed") : kv.queries.scan(...all),
      ),
    },
  });
  await using cluster = await WebCluster.start("a", { machines: [own] });
  const ada = cluster.api("a", await credential("ada", ["kv:write:*"]));
  assert.equal(await ada.ok("DELETE /v1/kv/k"), { deleted: "ada" });
  isBroken = true;
  for (const api of [ada, cluster.api("a", undefined)]) {
    const events = await api.events("/v1/watch?prefix=k");
    const { data } = await events.next();
    events.close();
    assert.is(data.code, "MachineFailed");
    assert.is(data.message.includes("sealed"), api !== ada);
  }
});

test("a held version's names refuse no call, even if they fail, and a watcher without their rights ends at the switch", async () => {
  const partsOf = (version: number, names: () => unknown[]) => ({
    ...{ name: "shop", version, init: () => ({}) },
    commands: { buy: command(v.any(), () => version, { names }) },
    queries: { look: query(v.any(), () => version, { names }) },
  });
  const first = defineMachine(partsOf(1, () => ["old"]));
  const second = defineMachine({ ...partsOf(2, () => [7]), previous: first, migrate: (state) => state });
  await using cluster = await WebCluster.start("a", { machines: [first, viewstampJobs] });
  await cluster.restart("a", { machines: [second, viewstampJobs], upgradeAfterMs: 2000 });
  const presented = await credential("early", ["shop:write:old", "viewstampJobs:write:q"]);
  const client = await cluster.connect(first, presented);
  const jobs = cluster.keep(
    await connectJobs({ cluster: cluster.urls, transport: cluster.transport, credential: presented }),
  );
  jobs.work("q", (job) => job.call("buy", client.buy, 0));
  const live = client.look.live(0);
  const overHttp = await cluster.api("a", presented).ok("POST /v1/machines/shop/buy", { body: 0 });
  const inJob = await jobs.result("q", (await jobs.add("q", 0)).id);
  assert.equal([await client.buy(0), overHttp, inJob, (await live.next()).value], [1, 1, 1, 1]);
  assert.is(await codeOf(live.next()), "Forbidden");
});

const crash = () => assert.unreachable("sealed");
const BUGS = {
  tick: { deadline: () => 0, tick: crash },
  deadline: { deadline: crash, tick() {} },
  snapshot: { snapshot: crash, restore: crash },
};

for (const [hook, parts] of Object.entries(BUGS))
  test(`status shows what ${hook} has thrown only to a caller with every right`, async () => {
    const machine = defineMachine({
      name: "m",
      version: 1,
      init: () => ({}),
      commands: { run: command(v.any(), () => 0) },
      ...parts,
    });
    await using cluster = await WebCluster.start("a", { machine, snapshotEveryEntries: 16 });
    const admin = await cluster.connect(machine, undefined);
    await until("a problem", () => admin.run(0).then(async () => (await cluster.statuses())[0].trouble));
    assert.match(cluster.warnings.join(), "sealed");
    for (const right of ["m:write:*", "admin"]) {
      const presented = await credential("someone", [right]);
      const [{ status }] = await clusterStatus(cluster.urls, systemEnvironment, cluster.transport, 1000, presented);
      const api = cluster.api("a", presented);
      for (const shown of [
        status,
        await api.ok("GET /status"),
        await api.ok("POST /ui/api/overview", { body: {}, headers: { "content-type": "application/json" } }),
      ]) {
        assert.is(JSON.stringify(shown).includes("sealed"), right === "admin");
        assert.is(JSON.stringify(shown).includes("log has the error"), right !== "admin");
      }
    }
  });

test("a refusal names a declaration that fails, and the log has its error a few times", async () => {
  const commands = {
    names: command(v.any(), () => 0, { names: (id) => [id] }),
    grows: command(v.any(), () => 0, { names: () => ["a"], grows: crash }),
    schema: command(v.pipe(v.any(), v.transform(crash)), () => 0),
  };
  const machine = defineMachine({ name: "m", version: 1, init: () => ({}), commands });
  await using cluster = await WebCluster.start("a", { machine });
  const presented = await credential("ada", ["m:write:*"]);
  const client = await cluster.connect(machine, presented);
  for (let time = 0; time < 20; time++)
    assert.match(await client.names(7).catch(String), /names of m\.names fails.*list of strings/);
  assert.is(cluster.warnings.filter((text) => text.includes("a name must be a string, not number")).length, 5);
  for (const name of Object.keys(commands)) {
    const { status, json } = await cluster.api("a", presented).send(`POST /v1/machines/m/${name}`, { body: 7 });
    assert.is(status, 403);
    assert.match(json.message, `${name} of m.${name} fails`);
    assert.not.match(json.message, /admin|sealed/);
  }
});

test.run();
