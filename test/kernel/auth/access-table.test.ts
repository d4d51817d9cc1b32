// Every client message and every call of kv and locks, against callers that must not read or change anything.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type { ServerMessage } from "../../../src/kernel/protocol/client-messages.ts";
import { encodeHello } from "../../../src/kernel/protocol/codec/hello-codec.ts";
import { clientCodecs } from "../../../src/kernel/protocol/codec/wire-client.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { memory } from "../../../transports/memory.ts";
import {
  acquisition,
  clientHello,
  credential,
  HOUR_MS,
  OTHER_SECRET,
  outcome,
  resultOf,
  SECRET,
  SESSION_TTL_MS,
  TestNode,
  textOf,
  WireClient,
} from "./kit.ts";

const KEY = "billing/key";
const LOCK = "billing/lock";
const BILLING = ["kv:write:billing/*", "locks:write:billing/*"];
const SHIPPING = ["kv:write:shipping/*", "locks:write:shipping/*"];

/** A node on which "billing" has stored a key and holds a lock. */
interface World {
  readonly node: TestNode;
  readonly owner: WireClient;
  readonly grant: { name: string; xid: number; token: bigint };
}

async function populate(): Promise<World> {
  const node = await TestNode.start();
  const owner = await node.login("billing", BILLING, 100 * HOUR_MS);
  resultOf(await owner.command("kv.put", { key: KEY, value: "confidential" }));
  const { token } = resultOf<{ token: bigint }>(await owner.command("locks.acquire", acquisition(LOCK)));
  return { node, owner, grant: { name: LOCK, xid: 1, token } };
}

async function contents({ owner }: World): Promise<unknown> {
  const { requests } = resultOf<{ requests: object[] }>(await owner.query("locks.list", { name: "", index: 0 }));
  return [resultOf(await owner.query("kv.list", {})), requests.map((one) => ({ ...one, ageMs: 0 }))];
}

interface Row {
  readonly what: string;
  readonly act: (client: WireClient, world: World) => Promise<ServerMessage | undefined>;
  /** The right that a caller with another prefix is told it lacks. Without one, that caller is served. */
  readonly lacks?: string;
}

const command = (what: string, input: (world: World) => unknown, lacks?: string): Row => ({
  what,
  act: (client, world) => client.command(what.split(" ")[0]!, input(world)),
  ...(lacks === undefined ? {} : { lacks }),
});

const queries = (call: string, input: unknown, lacks?: string): Row[] =>
  ["linearizable", "local"].map((consistency) => ({
    what: `${call} (${consistency}, ${JSON.stringify(input)})`,
    act: (client) => client.query(call, input, consistency),
    ...(lacks === undefined ? {} : { lacks }),
  }));

const { name: _, ...group } = acquisition("") as { name: string };
const WRITE_LOCK = `locks:write:${LOCK}`;
const VALID_INPUT = "Invalid type: Expected string";
const UNKNOWN = 'machine "kv" has no command "unknown"';
const NOT_ITS_SESSION = "does not belong to";

const calls: readonly Row[] = [
  command("kv.put", () => ({ key: KEY, value: "x" }), `kv:write:${KEY}`),
  command("kv.delete", () => KEY, `kv:write:${KEY}`),
  command("kv.compareAndSet", () => ({ key: KEY, version: 0, value: "x" }), `kv:write:${KEY}`),
  command("kv.increment", () => ({ key: KEY }), `kv:write:${KEY}`),
  command(
    "kv.transact that writes",
    () => ({ writes: [KEY, "shipping/a"].map((key) => ({ key, delete: true })) }),
    `kv:write:${KEY}`,
  ),
  command("kv.transact that checks", () => ({ checks: [{ key: KEY, version: 0 }] }), `kv:read:${KEY}`),
  command("kv.deletePrefix", () => "", "kv:write:*"),
  command("kv.forgetFences", () => "billing/", "kv:write:billing/*"),
  ...queries("kv.getWithTtl", KEY, `kv:read:${KEY}`),
  ...queries("kv.getMany", [KEY, "shipping/a"], `kv:read:${KEY}`),
  ...queries("kv.scan", { prefix: "" }, "kv:read:*"),
  ...queries("kv.changes", { prefix: "billing/", after: 0 }, "kv:read:billing/*"),
  ...queries("kv.get", KEY, `kv:read:${KEY}`),
  ...queries("kv.list", {}),
  ...queries("kv.list", { prefix: "billing/", after: "billing/" }),
  command("locks.acquire", () => acquisition(LOCK), WRITE_LOCK),
  command(
    "locks.acquire of a semaphore",
    () => acquisition(`-semaphore/${LOCK}`, { mode: "shared", permits: 2 }),
    WRITE_LOCK,
  ),
  command("locks.acquire with steal, under its own prefix", () => acquisition("shipping/a", { how: "steal" }), "admin"),
  command("locks.acquireAll", () => ({ ...group, names: ["shipping/a", LOCK] }), WRITE_LOCK),
  command("locks.endGrants", ({ grant }) => ({ name: LOCK, tokens: [grant.token], isLast: true }), "admin"),
  command("locks.release", ({ grant }) => grant),
  command("locks.cancel", () => ({ name: LOCK, xid: 1 })),
  command("locks.settle", ({ grant }) => ({
    ...grant,
    uses: [{ xid: 2, token: grant.token, mode: "shared", ageMs: 0 }],
  })),
  command("locks.refill", ({ grant }) => grant, WRITE_LOCK),
  command("locks.survey", () => [{ name: LOCK, xid: 1, session: "1.1" }], `locks:read:${LOCK}`),
  command("locks.inquire", () => ({ name: LOCK, xid: 1 }), WRITE_LOCK),
  command("locks.hurrySteal", () => ({ name: LOCK, xid: 1 }), "admin"),
  command("locks.once", () => ({ key: LOCK, id: "x", ttlMs: 1000 }), WRITE_LOCK),
  command("locks.joinFlight", () => ({ name: LOCK, xid: 1, retry: true }), WRITE_LOCK),
  command("locks.finishFlight", () => ({ name: LOCK, xid: 1, value: new Uint8Array(1), ttlMs: 5 }), WRITE_LOCK),
  command("locks.leaveFlight", () => ({ name: LOCK, xid: 1 })),
  ...queries("locks.flightResult", { name: LOCK }, `locks:read:${LOCK}`),
  ...queries("locks.leader", LOCK, `locks:read:${LOCK}`),
  ...queries("locks.revision", undefined),
  ...queries("locks.list", { name: "", index: 0 }),
  ...queries("locks.list", { name: LOCK, index: 0 }, `locks:read:${LOCK}`),
  command("kv.unknown", () => KEY, UNKNOWN),
  command("kv.put with invalid input", () => ({ key: [KEY] }), VALID_INPUT),
  ...queries("kv.get", 5, VALID_INPUT),
  command("stock.add", () => 1, "stock:write:*"),
];

function subscribe(client: WireClient, query: string, input: unknown) {
  return client.ask({ type: "subscribe", known: "", body: encodeCall("kv", query, input) });
}

const messages: readonly Row[] = [
  { what: "open", act: (client) => client.ask({ type: "open", ttlMs: SESSION_TTL_MS }) },
  { what: "askStatus", act: (client) => client.ask({ type: "askStatus" }) },
  { what: "ping", act: (client) => client.ask({ type: "ping" }) },
  { what: "subscribe to a key", act: (client) => subscribe(client, "get", KEY), lacks: `kv:read:${KEY}` },
  { what: "subscribe to a listing", act: (client) => subscribe(client, "list", {}) },
  {
    what: "askDigest",
    act: (client, { owner }) => client.ask({ type: "askDigest", endOf: owner.session }),
    lacks: "admin",
  },
  { what: "copy", act: (client) => client.ask({ type: "copy", next: 0 }), lacks: "admin" },
  { what: "copy of a later chunk", act: (client) => client.ask({ type: "copy", next: 1 }), lacks: "admin" },
  ...["add", "remove", "lift"].map((action) => ({
    what: `change (${action})`,
    act: (client: WireClient) => client.ask({ type: "change", action, id: "b", url: "memory://b" }),
    lacks: "admin",
  })),
  {
    what: "query with a body that is no call",
    act: (client) => client.ask({ type: "query", consistency: "local", body: Uint8Array.of(255) }),
    lacks: "admin",
  },
  ...["keepAlive", "end"].map((type) => ({
    what: `${type} for the owner's session`,
    act: (client: WireClient, { owner }: World) => client.ask({ type, session: owner.session }),
    lacks: NOT_ITS_SESSION,
  })),
  {
    what: "request that asks for a reply of the owner again",
    act: (client, { owner: { session } }) =>
      client.exchange({
        type: "request",
        session,
        number: 2,
        acknowledgedThrough: 0,
        skip: true,
        body: new Uint8Array(),
      }),
    lacks: NOT_ITS_SESSION,
  },
  {
    what: "sessionTicket of the owner, then a release in that session",
    act: (client, { owner, grant }) => client.resume(owner).command("locks.release", grant),
    lacks: NOT_ITS_SESSION,
  },
];

const rows = [...calls, ...messages];
const test = suite<{ world: World }>("access table");

test.before(async (context) => {
  context.world = await populate();
});
test.before.each(({ world }) => {
  world.node.skewMs = 0;
});
test.after(({ world }) => world.node.replica.kill());

test("the table has every message and every call", () => {
  const covered = new Set(rows.map(({ what }) => what.split(" ")[0]));
  const callsOf = (machine: typeof kv | typeof locks): string[] => {
    const { commands, queries } = machine;
    return Object.keys({ ...commands, ...queries }).map((name) => `${machine.name}.${name}`);
  };
  const all = [...Object.keys(clientCodecs), ...callsOf(kv), ...callsOf(locks)];
  assert.equal(
    all.filter((name) => !covered.has(name)),
    ["authenticate", "resume", "advance", "unsubscribe"],
    "authenticate has the test below; the others name only their own connection's subscriptions (subscriptions.test.ts)",
  );
});

const outsiders: Record<string, (world: World) => Promise<string | undefined>> = {
  "no credential": async () => undefined,
  "a forged credential": () => credential("billing", ["admin"], OTHER_SECRET),
  "an expired credential": ({ node }) => {
    node.skewMs = 2 * HOUR_MS;
    return credential("billing", ["admin"], SECRET);
  },
};

for (const [caller, presented] of Object.entries(outsiders)) {
  test(`authenticate with ${caller} gives no rights`, async ({ world }) => {
    const client = await world.node.login("billing", [], 100 * HOUR_MS);
    const answer = await client.ask({ type: "authenticate", credential: (await presented(world)) ?? "" });
    assert.is(outcome(answer), "UNAUTHORIZED");
    assert.is(outcome(await client.query("kv.get", KEY)), "FORBIDDEN");
  });

  test(`${caller} is rejected in the handshake, which reveals nothing about the cluster`, async ({ world }) => {
    const client = await world.node.connect(await presented(world));
    assert.is(client.rejection, "Unauthorized");
    assert.not.match(textOf(client.reply), (await world.node.replica.status()).clusterId);
    assert.ok(client.isClosed);
  });

  for (const { what, act } of rows) {
    test(`${caller}: ${what}, sent without waiting for the handshake, has no effect`, async ({ world }) => {
      const before = await world.node.position();
      const hello = encodeHello(clientHello(await presented(world)));
      const client = new WireClient(memory(world.node.network));
      await client.until(() => client.isOpen);
      client.connection.send(hello);
      client.session = world.owner.session;
      assert.is(outcome(await act(client, world)), "closed");
      assert.equal(client.received, []);
      assert.equal(await world.node.position(), before);
    });
  }
}

for (const { what, act, lacks } of rows) {
  test(`an admin credential that expired on the connection: ${what} is unauthorized`, async ({ world }) => {
    const client = await world.node.login("billing", ["admin"]);
    const before = await world.node.position();
    world.node.skewMs = 2 * HOUR_MS;
    const answer = await act(client, world);
    assert.is(outcome(answer), "UNAUTHORIZED");
    assert.match(textOf(answer), '"billing" expired at');
    assert.equal(await world.node.position(), before);
  });

  test(`a credential for another prefix: ${what} reads and changes nothing`, async ({ world }) => {
    const client = await world.node.login("shipping", SHIPPING);
    const before = { position: await world.node.position(), contents: await contents(world) };
    const answer = await act(client, world);
    if (lacks === undefined) {
      assert.not(answer === undefined || "code" in answer, textOf(answer));
      const shown = "body" in answer! ? new TextDecoder().decode(answer.body) : JSON.stringify(answer);
      if ("body" in answer!) resultOf(answer);
      assert.not.match(shown, /billing|confidential/);
    } else {
      const forbidden = lacks === NOT_ITS_SESSION || lacks === UNKNOWN ? lacks : `lacks the right "${lacks}"`;
      const [code, text] = lacks === VALID_INPUT ? ["INVALID", lacks] : ["FORBIDDEN", forbidden];
      assert.is(outcome(answer), code);
      assert.match(textOf(answer), text);
      assert.equal(await world.node.position(), before.position);
    }
    assert.equal(await contents(world), before.contents);
  });
}

test("a caller without any right to a machine learns nothing about its schemas", async ({ world }) => {
  const client = await world.node.login("shipping", ["locks:write:*"]);
  assert.is(outcome(await client.command("kv.put", { key: 5 })), "FORBIDDEN");
});

test("a command changes the position, so the comparisons above can fail", async ({ world }) => {
  const before = await world.node.position();
  resultOf(await world.owner.command("kv.delete", "billing/absent"));
  assert.not.equal(await world.node.position(), before);
});

test("the owner sees its data, so the comparisons above compare something", async ({ world }) => {
  const shown = JSON.stringify(await contents(world), (_, value) => (typeof value === "bigint" ? "token" : value));
  assert.match(shown, /confidential.*billing\/lock.*token/);
});

test.run();
