// Credentials, their renewal, session tickets, and the refusals that are never retried.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { cluster, numbers, obey, onlySessions, refuse, ScriptedCluster, SESSION, watch } from "./scripted-cluster.ts";

const UNAUTHORIZED = { accepted: false, code: "Unauthorized", text: "the credential has expired" };
const presented = (hello) => new TextDecoder().decode(hello.authentication);
const types = (messages) => messages.map(({ type }) => type);

function secured(expiresInMs = 4000) {
  const all = cluster();
  for (const node of [all.a, all.b, all.c]) {
    node.reply = { ...node.reply, protocol: 2 };
    node.expiresInMs = expiresInMs;
  }
  return all;
}

/** A credential function that returns c1, c2 and so on, unless `instead` is set. */
function issuer() {
  const self = { calls: 0, instead: undefined, credential: undefined };
  self.credential = () => {
    self.calls++;
    return self.instead?.() ?? `c${self.calls}`;
  };
  return self;
}

test("a string travels in the hello without its line end, also for an operator", async () => {
  const { world, a, b } = secured();
  world.client({ credential: "abc\n" });
  watch(clusterStatus([b.url], world.environment, world.transport, 100, async () => "def"));
  await world.settle();
  assert.equal([presented(a.end.hello), presented(b.end.hello)], ["abc", "def"]);
});

test("a function renews on the open connection, and the session lives on", async () => {
  const { world, a } = secured();
  const client = world.client({ credential: issuer().credential });
  watch(client.openSession());
  await world.clock.advance(7000);
  const renewals = a.taken().filter(({ type }) => type === "authenticate");
  assert.equal(
    renewals.map(({ credential }) => credential),
    ["c2", "c3", "c4"],
  );
  assert.equal([a.dials.length, client.session?.id], [1, "1.7"]);
  watch(client.close());
  await world.settle();
  assert.is(world.clock.timers, 0);
});

test("a renewal that hangs or fails is repeated before the expiry, and delays no call", async () => {
  for (const instead of [() => new Promise(() => {}), () => Promise.reject(new Error("down"))]) {
    const { world, a } = secured();
    const source = issuer();
    const client = world.client({ credential: source.credential });
    await world.settle();
    source.instead = instead;
    await world.clock.advance(2010);
    const call = watch(client.execute("m", "put", 1));
    await world.settle();
    assert.equal([source.calls, call.state], [2, "resolved"]);
    source.instead = undefined;
    await world.clock.advance(1900);
    assert.ok(types(a.taken()).includes("authenticate"));
  }
});

test("a failover does not wait for the function while the credential is valid", async () => {
  const { world, a, b, c } = secured();
  const source = issuer();
  const client = world.client({ credential: source.credential });
  await world.settle();
  source.instead = () => new Promise(() => {});
  for (const node of [b, c]) node.follow(b, 2);
  a.kill();
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(50);
  assert.equal([call.state, presented(b.end.hello)], ["resolved", "c1"]);
});

test("without a credential, a failing function rejects calls with its error, and the client recovers", async () => {
  const { world } = secured();
  const source = issuer();
  const cause = new Error("vault is sealed");
  source.instead = () => Promise.reject(cause);
  const client = world.client({ credential: source.credential });
  const first = watch(client.execute("m", "put", 1));
  await world.settle();
  assert.equal([first.code, first.error.outcomeUnknown], ["Unauthorized", false]);
  assert.is(first.error.cause, cause);
  source.instead = undefined;
  const second = watch(client.execute("m", "put", 2));
  await world.clock.advance(200);
  assert.is(second.value, 2);
});

test("a function that never returns is named as the cause", async () => {
  const { world } = secured();
  const client = world.client({ credential: () => new Promise(() => {}) });
  const [short, long] = [watch(client.connected({ timeoutMs: 500 })), watch(client.connected())];
  await world.clock.advance(10_000);
  assert.equal([short.code, short.error.cause.code, long.code], ["Timeout", "Unauthorized", "Unauthorized"]);
  assert.match(long.error.message, /credential function did not return within 10000 ms/);
});

test("after a suspension a call waits for the renewal instead of being refused", async () => {
  const { world, a } = secured();
  const client = world.client({ credential: issuer().credential });
  await world.settle();
  world.wallAhead += 60_000;
  const call = watch(client.ask("m", "get", 1));
  await world.settle();
  assert.equal([call.state, types(a.taken())], ["resolved", ["authenticate", "query"]]);
});

test("calls that reach the node after the expiry wait for the renewal, and fail only with the function's error", async () => {
  for (const isDown of [false, true]) {
    const { world, a } = secured();
    const source = issuer();
    const client = world.client({ credential: source.credential });
    watch(client.openSession());
    await world.settle();
    let isExpired = true;
    a.answer = (message, end) => {
      isExpired &&= message.type !== "authenticate";
      if (!isExpired) return obey(message, end);
      if (message.type === "request") return [refuse(message, "UNAUTHORIZED")];
      return [{ type: "declined", xid: message.xid, code: "UNAUTHORIZED", outcomeUnknown: false, text: "expired" }];
    };
    if (isDown) source.instead = () => Promise.reject(new Error("down"));
    const calls = [watch(client.execute("m", "put", 1)), watch(client.ask("m", "get", 1))];
    await world.clock.advance(500);
    for (const { state, error } of calls)
      assert.equal([state, error?.cause?.message], isDown ? ["rejected", "down"] : ["resolved", undefined]);
    assert.is(client.session?.id, "1.7");
  }
});

test("a refused renewal leaves the old credential in use, and fails calls once that has expired", async () => {
  const { world, a } = secured();
  const declined = { type: "declined", code: "UNAUTHORIZED", outcomeUnknown: false, text: "another subject" };
  a.answer = (message, end) =>
    message.type === "authenticate" ? [{ ...declined, xid: message.xid }] : obey(message, end);
  const client = world.client({ credential: issuer().credential });
  await world.clock.advance(3000);
  const early = watch(client.ask("m", "get", 1));
  await world.clock.advance(1100);
  const late = watch(client.ask("m", "get", 1));
  await world.clock.advance(2000);
  assert.equal([early.state, late.code], ["resolved", "Unauthorized"]);
  assert.match(late.error.message, /another subject/);
});

test("a credential that the next node refuses is replaced once", async () => {
  const { world, a, b, c } = secured(3_600_000);
  const client = world.client({ credential: issuer().credential });
  await world.clock.advance(5000);
  for (const node of [b, c]) {
    node.follow(b, 2);
    node.greet = (hello) => (presented(hello) === "c1" ? UNAUTHORIZED : undefined);
  }
  a.kill();
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(100);
  assert.equal([call.state, presented(b.end.hello)], ["resolved", "c2"]);
});

/** The nodes restart without the old secret, and take these times to greet. Returns a call that is made meanwhile. */
async function afterRotation({ welcomeMs, fetchMs, next, start = 0 }) {
  const { world, a, b, c } = secured(3_600_000);
  world.dice = [start / 3];
  const source = issuer();
  const client = world.client({ credential: source.credential, timeoutMs: 200_000 });
  await world.clock.advance(5000);
  source.instead = () => new Promise((resolve) => world.clock.setTimer(fetchMs, () => resolve(next())));
  for (const [index, node] of [a, b, c].entries()) {
    node.welcomeMs = welcomeMs[index];
    node.greet = (hello) => (presented(hello) === "new" ? undefined : UNAUTHORIZED);
    for (const end of node.open) end.close();
  }
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(40_000);
  return call;
}

test("calls wait for the new credential although two nodes refuse the old one at once", async () => {
  const call = await afterRotation({ welcomeMs: [3000, 2500, 2000], fetchMs: 1000, next: () => "new" });
  assert.equal([call.state, call.value], ["resolved", 1]);
});

test("whatever the timing of a rotation, a call fails exactly if no valid credential comes within 10 s", async () => {
  const random = new SeededRandom(SEED);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  for (let run = 0; run < sample(100, 500); run++) {
    const welcomeMs = [0, 1, 2].map(() => pick([0, 10, 400, 600, 1100, 2000, 3000]));
    const timing = { welcomeMs, fetchMs: pick([0, 50, 700, 3000, 9000, 60_000]), start: pick([0, 1, 2]) };
    const result = pick(["new", "new", "new", "same", "other", "error"]);
    const next = {
      new: () => "new",
      same: () => "c1",
      other: () => `${random.next()}`,
      error: () => Promise.reject(new Error("down")),
    }[result];
    const call = await afterRotation({ ...timing, next });
    const expected = result === "new" && timing.fetchMs < 10_000 ? "resolved" : "Unauthorized";
    assert.is(call.code ?? call.state, expected, JSON.stringify({ ...timing, result }));
  }
});

test("a refused credential is reported at once, also while a node is down or silent", async () => {
  for (const fault of ["down", "mute"]) {
    const { world, a, b, c } = secured();
    a.reply = b.reply = UNAUTHORIZED;
    c[fault] = true;
    const call = watch(world.client({ credential: "old" }).connected());
    await world.clock.advance(600);
    assert.equal([call.code, a.dials.length, b.dials.length], ["Unauthorized", 1, 1]);
  }
});

test("a primary's refusal counts although a backup has accepted the client", async () => {
  const { world, a } = cluster(1);
  a.reply = UNAUTHORIZED;
  const call = watch(world.client().execute("m", "put", 1));
  await world.clock.advance(50);
  assert.is(call.code, "Unauthorized");
});

test("the newest ticket goes first on each new connection", async () => {
  const { world, a, b, c } = secured(3_600_000);
  const ticket = (byte) => ({ type: "sessionTicket", session: SESSION, ticket: Uint8Array.of(byte) });
  a.answer = (message, end) => [...(message.type === "open" ? [ticket(1)] : []), ...obey(message, end)];
  watch(world.client({ credential: "x" }).openSession());
  await world.settle();
  a.end.send(ticket(2), { ...ticket(3), session: { vid: 1, seqno: 99 } });
  for (const node of [a, b, c]) node.follow(b, 2);
  await world.clock.advance(50);
  assert.equal(types(b.taken()), ["sessionTicket", "keepAlive"]);
  for (const node of [a, b, c]) node.follow(c, 3);
  await world.clock.advance(50);
  const [first, second] = c.taken();
  assert.equal([first.type, [...first.ticket], second.type], ["sessionTicket", [2], "keepAlive"]);
});

for (const [code, error] of [
  ["UNAUTHORIZED", "Unauthorized"],
  ["FORBIDDEN", "Forbidden"],
  ["QUOTA_EXCEEDED", "QuotaExceeded"],
]) {
  test(`${code} rejects a call at once, and the session's numbering goes on`, async () => {
    const world = new ScriptedCluster();
    const a = world.node("a");
    a.answer = (message, end) => {
      if (message.type === "query")
        return [{ type: "declined", xid: message.xid, code, outcomeUnknown: false, text: "no" }];
      return message.number === 1 && !message.skip ? [refuse(message, code)] : obey(message, end);
    };
    const client = world.client();
    const calls = [watch(client.execute("m", "put", 1)), watch(client.ask("m", "get", 1))];
    await world.settle();
    for (const call of calls) assert.equal([call.code, call.error.outcomeUnknown], [error, false]);
    const next = watch(client.execute("m", "put", 2));
    await world.settle();
    assert.equal([next.value, numbers(a.requests()), client.session?.id], [2, "1 1s 2", "1.7"]);
  });

  test(`${code} has an unknown outcome if an earlier attempt was not answered`, async () => {
    const world = new ScriptedCluster();
    const a = world.node("a");
    a.answer = onlySessions;
    const call = watch(world.client().execute("m", "put", 1));
    await world.settle();
    a.answer = (message, end) => (message.skip === false ? [refuse(message, code)] : obey(message, end));
    a.end.close();
    await world.clock.advance(50);
    assert.equal([call.code, call.error.outcomeUnknown], [error, true]);
  });

  test(`${code} on opening a session rejects the waiting calls without a retry`, async () => {
    const world = new ScriptedCluster();
    const a = world.node("a");
    a.answer = ({ xid }) => [{ type: "declined", xid, code, outcomeUnknown: false, text: "no" }];
    const call = watch(world.client().execute("m", "put", 1));
    await world.clock.advance(5000);
    assert.equal([call.code, types(a.taken())], [error, ["open"]]);
  });
}

test("a session that belongs to another subject is lost at once", async () => {
  const world = new ScriptedCluster();
  const a = world.node("a");
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.answer = (message) => [refuse(message, "FORBIDDEN")];
  watch(client.execute("m", "put", 1));
  await world.settle();
  assert.is(client.session, undefined);
});

test.run();
