// The options of a replica: each impossible one is refused with a text that says what to do.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startReplica } from "../../src/hosting/setup/replica.ts";
import { resolveSetup } from "../../src/hosting/setup/replica-setup.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import type { ReplicaOptions } from "../../src/kernel/replica/setup/options.ts";
import { memoryStorage } from "../../src/kernel/storage/memory.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { memory } from "../../transports/memory.ts";

const cluster = { a: "memory://a", b: "memory://b", c: "memory://c" };
const good: ReplicaOptions = { id: "a", cluster, machine: kv, storage: memoryStorage(), transport: memory() };

function refusal(changes: object): ViewstampError {
  try {
    resolveSetup({ ...good, ...changes });
  } catch (error) {
    assert.instance(error, ViewstampError);
    return error as ViewstampError;
  }
  throw new Error("it was taken");
}

test("what a user leaves out has a default", () => {
  const setup = resolveSetup(good);
  assert.is(setup.listen, "memory://a");
  assert.is(setup.advertise, "memory://a");
  assert.is(setup.options.minCopies, 2);
  assert.is(setup.options.suspectMs, 500);
  assert.equal(
    setup.machine().versions.map(({ name }) => name),
    ["kv", "~system"],
  );
  assert.match(setup.runtime, /^(node|bun|deno) \d+\.\d+/);
});

test("setting suspectMs turns the early suspicion of backups off, unless minSuspectMs is set too", () => {
  assert.is(resolveSetup(good).options.minSuspectMs, 200);
  assert.is(resolveSetup({ ...good, suspectMs: 500 }).options.minSuspectMs, 500);
  assert.is(resolveSetup({ ...good, suspectMs: 2000, minSuspectMs: 300 }).options.minSuspectMs, 300);
  assert.match(refusal({ minSuspectMs: 199 }).message, "minSuspectMs");
});

test("a cluster of one node keeps one copy, and may listen on any free port", () => {
  const setup = resolveSetup({ ...good, cluster: { a: "ws://127.0.0.1:0" } });
  assert.is(setup.options.minCopies, 1);
  assert.is(setup.advertise, undefined);
});

test("how many clients it takes can be said", () => {
  assert.is(resolveSetup(good).limits.maxClients, 10_000);
  assert.is(resolveSetup({ ...good, maxClients: 5 }).limits.maxClients, 5);
});

test("addresses in a record, listen and advertise may be spelled as for clients", () => {
  const { cluster, listen, advertise } = resolveSetup({
    ...good,
    transport: undefined,
    cluster: { a: "h:1", b: "http://h:2/", c: "https://h" },
    listen: "0.0.0.0:1",
    allowAnonymous: true,
    advertise: "http://h:1",
  });
  assert.equal(
    [...cluster.map(({ url }) => url), listen, advertise],
    ["ws://h:1", "ws://h:2", "wss://h", "ws://0.0.0.0:1", "ws://h:1"],
  );
});

test("the cluster can be one string", () => {
  assert.equal(
    resolveSetup({ ...good, cluster: "a = memory://a; b=memory://b,c=memory://c," }).cluster,
    resolveSetup(good).cluster,
  );
});

test("listen and advertise are two options", () => {
  const { listen, advertise } = resolveSetup({ ...good, listen: "memory://inside" });
  assert.equal([listen, advertise], ["memory://inside", "memory://a"]);
  assert.is(resolveSetup({ ...good, advertise: "memory://outside" }).advertise, "memory://outside");
});

test("a node that an operator adds is named by its listen address", () => {
  const setup = resolveSetup({ ...good, id: "d", listen: "memory://d" });
  assert.equal(setup.cluster.at(-1), { id: "d", url: "memory://d" });
});

for (const [what, changes, option, says] of [
  ["an unknown option", { heartbeatms: 5 }, "heartbeatms", 'no option "heartbeatms"; did you mean "heartbeatMs"?'],
  ["no id", { id: undefined }, "id", "id must be a string"],
  ["an odd id", { id: "a b" }, "id", "must be letters, digits"],
  ["a long id", { id: "a".repeat(65) }, "id", "at most 64 characters"],
  ["an empty cluster", { cluster: {} }, "cluster", "cluster is empty"],
  ["an address as cluster", { cluster: "ws://a:1" }, "cluster", "cluster must name each node"],
  ["a list as cluster", { cluster: ["ws://a:1"] }, "cluster", "cluster must name each node"],
  ["a cluster without this node", { id: "z" }, "cluster", 'cluster has no node "z": add it to the list'],
  ["an address twice", { cluster: { ...cluster, d: "memory://b" } }, "cluster", '"b" and "d" have the same address'],
  [
    "one address in two spellings",
    { cluster: { a: "ws://h:1", b: "ws://H:1/" } },
    "cluster",
    '"a" and "b" have the same',
  ],
  [
    "no address",
    { cluster: { a: "7001" } },
    "cluster",
    'cluster.a must be an address like "ws://host:7001", not "7001"',
  ],
  ["an odd id in the cluster", { cluster: { a: "ws://h:1", "": "ws://h:2" } }, "cluster", "must be letters"],
  ["port 0 among several", { cluster: { a: "ws://h:0", b: "ws://h:1" } }, "cluster", 'the address of "a" has port 0'],
  [
    "an address that cannot be dialled",
    { cluster: { ...cluster, d: "ws://h:1" } },
    "cluster",
    "memory://name: ws://h:1",
  ],
  [
    "an address that the default transport cannot dial",
    { cluster: { a: "ws://h:1", b: "memory://b" }, transport: undefined },
    "cluster",
    "memory://b",
  ],
  ["an advertised address that cannot be dialled", { advertise: "ws://h:1" }, "advertise", "memory://name: ws://h:1"],
  [
    "every address as its own",
    { id: "d", listen: "ws://0.0.0.0:7004" },
    "advertise",
    "the address that other nodes dial",
  ],
  ["no machine", { machine: undefined }, "machine", "exactly one of the options machine and machines"],
  ["machine and machines", { machines: [kv] }, "machine", "exactly one of the options machine and machines"],
  ["no storage", { storage: undefined }, "storage", "must be a storage: fileStorage(dir)"],
  ["a transport not called", { transport: memory }, "transport", "must be a transport: webSocket(), not a function"],
  ["a number as text", { heartbeatMs: "100" }, "heartbeatMs", 'must be a whole number from 5 to 249, not "100"'],
  ["a fraction", { maxSessions: 1.5 }, "maxSessions", "must be a whole number"],
  ["NaN", { suspectMs: Number.NaN }, "suspectMs", "must be a"],
  ["too short a suspicion", { heartbeatMs: 250 }, "suspectMs", "suspectMs (500) must exceed twice heartbeatMs (250)"],
  ["more copies than nodes", { minCopies: 4 }, "minCopies", "must not exceed the 3 nodes"],
  ["forgetting too soon", { forgetAfterMs: 1000, suspectMs: 600 }, "forgetAfterMs", "must exceed twice suspectMs"],
  ["crossed session limits", { minSessionTtlMs: 900, maxSessionTtlMs: 800 }, "minSessionTtlMs", "must not exceed"],
  ["bodies beyond a frame", { maxBodyBytes: 2 ** 19, maxInvokeBytes: 2 ** 19 }, "maxBodyBytes", "fit into one frame"],
  ["too large a window", { maxInFlightBytes: 5_000_000 }, "maxInFlightBytes", "from 262144 to 4194304"],
  ["too small a window", { maxInFlightBytes: 4096 }, "maxInFlightBytes", "at least maxInvokeBytes"],
  ["an observer that is none", { observer: "console" }, "observer", "must be a function"],
] as const) {
  test(`${what} is refused`, () => {
    const error = refusal(changes);
    assert.is(error.code, "InvalidOptions");
    assert.is(error.data["option"], option);
    assert.ok(error.message.includes(says), error.message);
  });
}

test("startReplica rejects when it is called without options", async () => {
  try {
    await startReplica(undefined as unknown as ReplicaOptions);
    assert.unreachable();
  } catch (error) {
    assert.is((error as ViewstampError).code, "InvalidOptions");
  }
});

test("a value that is not a machine is refused, and so are two machines with one name", () => {
  assert.is(refusal({ machine: {} }).code, "InvalidOptions");
  assert.is(refusal({ machine: undefined, machines: [kv, kv] }).code, "InvalidOptions");
});

test.run();
