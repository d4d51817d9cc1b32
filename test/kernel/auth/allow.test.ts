// The cases around `allow` that the generator of allow-law.test.ts does not make.
import { test as realTest } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { decodeReply } from "../../../src/kernel/protocol/calls.ts";
import { versionOf } from "../../../src/kernel/protocol/machine-versions.ts";
import { wrapCall } from "../../../src/kernel/protocol/subject.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { hostAt } from "../machine/support.ts";
import { bodyOf, credential, outcome, SECRET, TestNode } from "./kit.ts";
import { WebCluster } from "./web-cluster.ts";

const codeOf = (call: Promise<unknown>) => call.then(String, ({ code }) => code);
const doing = (allow?: unknown) => command(v.any(), () => "done", allow && { allow });
const machineWith = (parts: object) =>
  defineMachine({ name: "m", version: 1, init: () => ({}), commands: {}, ...parts });

test("defineMachine names every call that lacks allow, also in a later version", () => {
  const lacking = { commands: { b: doing() }, queries: { c: query(v.any(), () => 0) } };
  const open = machineWith(lacking);
  const closed = machineWith({ commands: { a: doing("user") } });
  for (const parts of [
    { ...lacking, commands: { a: doing("user"), ...lacking.commands } },
    { ...open, version: 2, previous: open, commands: { ...open.commands, a: doing("anyone") } },
    { ...closed, version: 2, previous: closed, ...lacking },
  ])
    assert.throws(() => machineWith(parts), /add allow to b, c$/);
  assert.is(machineWith({ ...closed, version: 2, previous: closed, commands: {} }).version, 2);
});

test("a rule that is none is refused", () => {
  for (const allow of [undefined, null, true, "admin"])
    assert.throws(() => command(v.any(), () => 0, { allow }), /allow must be/);
});

test("only true admits a user, and a promise is a bug of the machine", async () => {
  const commands = { run: doing((_state, input) => (input === "later" ? Promise.resolve(true) : input)) };
  await using app = await openTest({ machines: [machineWith({ commands })] });
  const inputs = [true, false, 1, "true", {}, undefined, "later"];
  const ends = await Promise.all(inputs.map((input) => codeOf(app.machines.m.run(input, { subject: "ada" }))));
  assert.equal(ends, ["done", ...Array(5).fill("NotAllowed"), "MachineFailed"]);
});

test("the function in allow writes nothing, and runs once", async () => {
  let runs = 0;
  const allow = (state, target, ctx) => {
    runs++;
    if (target === "table") state.rows.set("a", 1);
    else if (target === "notice") ctx.notify(ctx.session, 0);
    else state.count++;
    return true;
  };
  const commands = { run: command(v.string(), (state) => [state.count, state.rows.size], { allow }) };
  for (const Rows of [Table, Map]) {
    const machine = machineWith({ init: () => ({ count: 0, rows: new Rows() }), commands });
    await using app = await openTest({ machines: [machine] });
    const run = (target: string) => codeOf(app.machines.m.run(target, { subject: "ada" }));
    runs = 0;
    const ends = [await run("field"), await run("table"), await run("notice"), await run("field")];
    assert.equal(ends, ["0,0", Rows === Table ? "MachineFailed" : "0,0", "MachineFailed", "0,0"]);
    assert.is(runs, 4);
  }
});

test("neither a direct call nor a wrapper passes allow by", async () => {
  const inner = doing((_state, _input, ctx) => ctx.subject === "ada");
  const commands = {
    outer: command(v.any(), inner, { allow: "anyone" }),
    wrapped: Object.assign((...all) => `${inner(...all)} and wrapped`, inner),
  };
  await using app = await openTest({ machines: [machineWith({ commands })] });
  const { outer, wrapped } = app.machines.m;
  const ends = ["ada", "bob", null].flatMap((subject) => [outer, wrapped].map((call) => codeOf(call(0, { subject }))));
  assert.equal(await Promise.all(ends), ["done", "done and wrapped", ...Array(4).fill("NotAllowed")]);
});

test("a machine's own refusal with the code NotAllowed stays a MachineError", async () => {
  const refuse = command(v.any(), (_state, data) => assert.unreachable(new MachineError("NotAllowed", data)));
  await using cluster = await WebCluster.start("a", { machine: machineWith({ commands: { refuse } }) });
  const route = "POST /v1/machines/m/refuse";
  assert.is(await cluster.api("a", undefined).outcome(route, { body: { why: 1 } }), "409 NotAllowed");
});

test("from level 9, each handler has a context of its own, whose copy has the subject", () => {
  const seen = [];
  const mark = (ctx) => {
    seen.push([{ ...ctx }.subject, ctx.isMarked]);
    ctx.isMarked = true;
  };
  const machine = machineWith({
    init: () => ({ due: undefined }),
    commands: { run: command(v.any(), (state, _input, ctx) => void (state.due = mark(ctx) ?? 0)) },
    queries: { look: query(v.any(), (_state, _input, ctx) => mark(ctx)) },
    deadline: ({ due }) => due,
    tick: (state, ctx) => void (state.due = mark(ctx)),
    sessionEnded: (_state, _session, ctx) => mark(ctx),
  });
  const host = hostAt(machine, 9);
  for (const subject of ["ada", "bob"]) {
    host.machine.apply(bodyOf("m.run", 0), "1.1", { ...host.context(), subject });
    host.machine.query(bodyOf("m.look", 0), 0, { subject });
    host.now++;
    host.tick();
    host.endSession("1.1");
    assert.equal(
      seen.splice(0),
      [subject, subject, undefined, undefined].map((one) => [one, undefined]),
    );
  }
});

test("a logged command without a subject runs no handler for users", () => {
  const host = hostAt(machineWith({ commands: { a: doing("user"), b: doing(() => true) } }), 9);
  for (const name of ["a", "b"]) assert.is(host.run("m", name).code, "NotAllowed");
});

let boardRuns = 0;
const board = (_state, _input, ctx) => Object.assign(ctx, { run: ++boardRuns }) && "the board";
const team = machineWith({
  init: () => ({ members: new Table([["ada", true]]) }),
  commands: { remove: command(v.string(), ({ members }, name) => members.delete(name), { allow: "server" }) },
  queries: {
    ofUsers: query(v.any(), board, { allow: "user" }),
    ofMembers: query(v.any(), board, { allow: ({ members }, _input, ctx) => members.has(ctx.subject) }),
  },
});

test("a removed member's live query is refused at once, and no other user shares its result", async () => {
  await using cluster = await WebCluster.start("a", { machine: team });
  const server = await cluster.connect(team, undefined);
  const [ada, bob] = ["ada", "bob"].map((subject) => server.ofMembers.live(0, { subject }));
  assert.is((await ada.next()).value, "the board");
  const next = codeOf(ada.next());
  assert.is(await codeOf(bob.next()), "NotAllowed");
  await server.remove("ada");
  assert.is(await next, "NotAllowed");
});

test("users share the run of a live query for any user, and a visitor does not join it", async () => {
  await using cluster = await WebCluster.start("a", { machine: team });
  const server = await cluster.connect(team, undefined);
  boardRuns = 0;
  for (let user = 0; user < 20; user++) {
    const live = server.ofUsers.live(0, { subject: `user ${user}` });
    await live.next();
    void live.next();
  }
  assert.is(boardRuns, 1);
  for (const options of [{}, { subject: null }])
    assert.is(await codeOf(server.ofUsers.live(0, options).next()), "NotAllowed");
});

test("borrowed calls are the server's, also through a commit, the routes for keys and the dashboard", async () => {
  const own = defineMachine({ ...kv, version: 3, previous: kv, commands: { ...kv.commands, hello: doing("user") } });
  await using cluster = await WebCluster.start("a", { machines: [own] });
  const json = { "content-type": "application/json" };
  const requests = [
    ["PUT /v1/kv/k", { body: "text" }],
    ["GET /v1/kv/k"],
    ["POST /v1/machines/kv/get", { body: '"k"' }],
    ["POST /v1/commit", { body: { writes: [{ key: "k", value: "other" }] } }],
    ["POST /ui/api/key", { body: { key: "k" }, headers: json }],
  ];
  const presented = await credential("ada", ["kv:write:*"]);
  const [ada, ops] = [cluster.api("a", presented), cluster.api("a", await credential("ops", ["admin"]))];
  for (const request of requests) {
    assert.is((await ops.send(...request)).status, 200, request[0]);
    assert.is(await ada.outcome(...request), "403 NotAllowed", request[0]);
  }
  assert.is(await ada.outcome("GET /v1/watch?prefix=k"), "403 NotAllowed");
  const events = await ops.events("/v1/watch?prefix=k");
  assert.match(JSON.stringify((await events.next()).data), "other");
  events.close();
  const client = await cluster.connect(own, presented);
  const ends = [client.hello(), client.get("k"), client.put({ key: "k", value: "" })].map(codeOf);
  assert.equal(await Promise.all(ends), ["done", "NotAllowed", "NotAllowed"]);
});

test("a built-in machine refuses a visitor", async () => {
  await using app = await openTest();
  assert.is(await codeOf(app.kv.put({ key: "k", value: "v" }, { subject: null })), "NotAllowed");
  assert.is(await codeOf(app.kv.get("k", { subject: null })), "NotAllowed");
});

const shop = (version: number, declaration?: object) => ({
  ...{ name: "shop", version, init: () => ({}) },
  commands: { settle: command(v.any(), () => version, declaration) },
  queries: { look: query(v.any(), () => version, declaration) },
});
const openShop = defineMachine(shop(1));
const closedShop = defineMachine({ ...shop(2, { allow: "server" }), previous: openShop, migrate: (state) => state });

test("a version with allow waits for level 9, and refuses nobody until then", async () => {
  await using cluster = await WebCluster.start("a", { machine: openShop, level: 8, upgradeAfterMs: 0 });
  await cluster.restart("a", { machine: closedShop });
  await sleep(30_000);
  const [{ machines }] = await cluster.whole();
  assert.is(versionOf(machines, "shop"), 1);
  const presented = await credential("ada", ["shop:write:*"]);
  const [ada, server] = [await cluster.connect(openShop, presented), await cluster.connect(openShop, undefined)];
  const ends = async () => [
    await codeOf(ada.settle(0)),
    await codeOf(server.settle(0, { subject: "ada" })),
    await codeOf(
      cluster
        .api("a", presented)
        .send("POST /v1/machines/shop/settle", { body: 0 })
        .then(({ json }) => json.code ?? json),
    ),
    await codeOf(server.settle(0, { subject: null })),
  ];
  assert.equal(await ends(), ["1", "1", "1", "NotAllowed"]);

  await cluster.restart("a", { machine: closedShop, upgradeAfterMs: 40_000 });
  const live = server.look.live(0, { subject: "ada" });
  assert.is((await live.next()).value, 1);
  assert.is(await codeOf(live.next()), "NotAllowed");
  await until("the switch", async () => (await server.settle(0)) === 2);
  assert.equal(await ends(), Array(4).fill("NotAllowed"));
});

realTest("the primary refuses what a node with older code forwards, and logs nothing", async () => {
  const node = await TestNode.start({ secret: SECRET, machines: [closedShop] });
  try {
    const forwarder = await node.login("~node", ["admin"]);
    const before = await node.position();
    const gateway = bodyOf("~system.gateway", { type: "call", subject: "ada", body: bodyOf("shop.settle", 0) });
    const { session } = forwarder;
    const send = (body: Uint8Array) =>
      forwarder.exchange({ type: "request", session, number: 1, acknowledgedThrough: 0, skip: false, body });
    assert.is(outcome(await send(gateway)), "BUSY");
    assert.is(outcome(await send(wrapCall({ subject: "ada", isServer: false }, gateway))), "FORBIDDEN");
    assert.equal(await node.position(), before);
    assert.is(decodeReply((await send(wrapCall({ subject: "ops", isServer: true }, gateway))).body).value, 2);
  } finally {
    await node.replica.kill();
  }
});

realTest("the simulator refuses the same callers", async () => {
  const { ok, text } = await simulate({
    machine: machineWith({
      commands: { mine: doing("server"), theirs: doing((_s, _i, ctx) => ctx.subject === "ada") },
    }),
    seeds: 1,
    firstSeed: 1,
    async workload({ client, random }) {
      const options = random.pick([{}, { subject: null }, { subject: "ada" }, { subject: "bob" }]);
      await codeOf(client[random.pick(["mine", "theirs"])](0, options));
    },
    check: ({ calls }) =>
      calls.some(({ error }) => error?.code === "NotAllowed") &&
      calls.every(({ name, subject, outcome, error }) =>
        subject === (name === "mine" ? undefined : "ada") ? error?.code !== "NotAllowed" : outcome !== "done",
      ),
  });
  assert.ok(ok, text);
});

test.run();
