// Leases and idempotency keys as replicated state, without a network.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeNotice, decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type { Notice } from "../../../src/kernel/protocol/machine.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { Mutator } from "../../fuzz/mutate.ts";
import { sample } from "../../harness/seeds.ts";
import { withoutRevision } from "../locks/lock-log.ts";

const NODE = "1.1";
const OTHER_NODE = "1.2";

class Replica {
  machine = replicated(withSystem([kv, locks]));
  now = 0;
  notices: Notice[] = [];
  #seqno = 10;

  send(command: object, node = NODE, version = 2) {
    const body = encodeCall("~system", "gateway", { subject: "s", ...command }, version);
    const { reply, notices } = this.machine.apply(body, node, this.#next());
    this.notices.push(...notices);
    const outcome = decodeReply(reply);
    return (outcome.type === "ok" ? outcome.value : outcome.code) as string & { lease: string; token: bigint };
  }

  acquire(ticket: string, more: object = {}, node = NODE) {
    const usual = { name: "x", mode: "exclusive", how: "wait", owner: "", ttlMs: 1000, maxLeases: 100, isLast: false };
    return this.send({ type: "acquire", ticket, ...usual, ...more }, node);
  }

  read(key: string): unknown {
    const reply = decodeReply(this.machine.query(encodeCall("kv", "get", key), this.now));
    return reply.type === "ok" ? (reply.value as { value: unknown } | undefined)?.value : reply.code;
  }

  advance(ms: number): void {
    this.now += ms;
    while ((this.machine.nextDeadline() ?? Infinity) <= this.now)
      this.notices.push(...this.machine.tick(this.#next(), { kind: "due" }));
  }

  /** Time passes in which nobody can renew. */
  pause(pausedMs: number): void {
    this.now += pausedMs;
    this.machine.tick(this.#next(), { kind: "pause", pausedMs });
  }

  endSession(node: string): void {
    this.notices.push(...this.machine.endSession(node, true, this.#next()));
  }

  get chunks(): Uint8Array[] {
    return [...{ [Symbol.iterator]: () => this.machine.snapshot() }];
  }

  restart(): void {
    const { chunks } = this;
    this.machine = replicated(withSystem([kv, locks]));
    const restoration = this.machine.restore();
    for (const chunk of chunks) restoration.chunk(chunk);
    restoration.finish();
  }

  #next() {
    return { now: this.now, viewstamp: { vid: 1, seqno: ++this.#seqno } };
  }
}

const key = (name: string, ttlMs = 5000) => ({ key: { name, fingerprint: "f", ttlMs } });
const increment = { type: "call", body: encodeCall("kv", "increment", { key: "n" }) };

test("a lease lasts exactly its TTL from the last renewal, also if the tick is late", () => {
  const replica = new Replica();
  const { lease, token } = replica.acquire("a");
  replica.advance(999);
  assert.equal(replica.send({ type: "renew", lease }), { token, ttlMs: 1000 });
  replica.advance(999);
  assert.is(replica.acquire("b", { how: "ifAvailable" }), "unavailable");
  replica.now++;
  assert.is(replica.send({ type: "renew", lease }), "~NoLease");
});

test("leases and answers do not count a pause, also after a restore", () => {
  const replica = new Replica();
  const { lease } = replica.acquire("a");
  const first = replica.send({ ...increment, ...key("k", 1000) });
  replica.advance(400);
  replica.pause(60_000);
  replica.restart();
  replica.advance(599);
  assert.equal(replica.send({ ...increment, ...key("k", 1000) }), first);
  assert.is(replica.acquire("b", { how: "ifAvailable" }), "unavailable");
  replica.advance(1);
  assert.is(replica.send({ type: "renew", lease }), "~NoLease");
});

test("the waiters of a dead node leave the queue, and a grant that is never collected expires", () => {
  const replica = new Replica();
  const { lease } = replica.acquire("holder");
  assert.equal(
    [replica.acquire("dead", {}, "1.3"), replica.acquire("paused", {}, OTHER_NODE), replica.acquire("next")],
    Array(3).fill("waiting"),
  );
  replica.endSession("1.3");
  replica.send({ type: "release", lease });
  const outstanding = (node: string) => replica.machine.outstanding(node).map((body) => decodeNotice(body).value);
  assert.equal([outstanding(OTHER_NODE), outstanding(NODE)], [["paused"], []]);
  replica.advance(1000);
  assert.equal([outstanding(OTHER_NODE), outstanding(NODE)], [["paused"], ["next"]]);
  assert.is(replica.acquire("paused", {}, OTHER_NODE), "waiting");
  assert.is(replica.acquire("next").lease, "next");
  replica.endSession(NODE);
  assert.ok(replica.send({ type: "renew", lease: "next" }).token);
});

test("from feature level 5, an entry that ends several leases gives each grant its own token", () => {
  const tokensAt = (level) => {
    const replica = Object.assign(new Replica(), { machine: replicated(withSystem([kv, locks], level)) });
    const shared = { mode: "shared" };
    replica.acquire("holder", shared);
    const readers = ["a", "b", "c"];
    for (const ticket of readers) {
      replica.acquire(`before ${ticket}`, {}, OTHER_NODE);
      replica.acquire(ticket, shared);
    }
    replica.endSession(OTHER_NODE);
    return readers.map((ticket) => Number(replica.acquire(ticket, shared).token % 2n ** 24n));
  };
  assert.equal(tokensAt(4), [0, 0, 0]);
  assert.equal(tokensAt(5), [0, 1, 2]);
});

test("an attempt that does not wait ends the wait under its key, for every attempt", () => {
  const replica = new Replica();
  replica.acquire("holder");
  assert.is(replica.acquire("first", key("k")), "waiting");
  assert.is(replica.acquire("second", { ...key("k"), how: "ifAvailable" }, OTHER_NODE), "unavailable");
  replica.advance(1000);
  assert.is(replica.acquire("first", key("k")), "unavailable");
  assert.ok(replica.acquire("third").token);
});

test("an answer is kept for its time and then forgotten, and one subject cannot use up the others' share", () => {
  const replica = new Replica();
  const first = replica.send({ ...increment, ...key("k") });
  replica.advance(4999);
  assert.equal(replica.send({ ...increment, ...key("k") }), first);
  replica.advance(1);
  assert.not.equal(replica.send({ ...increment, ...key("k") }), first);
  let count = 0;
  while (replica.send({ ...increment, ...key(`${count}`.padEnd(255)) }) !== "~TooManyKeys") assert.ok(++count < 50_000);
  assert.is(typeof replica.send({ ...increment, ...key("0".padEnd(255)) }), "object");
  assert.is(typeof replica.send({ ...increment, ...key("new"), subject: "other" }), "object");
  replica.advance(5000);
  assert.is(typeof replica.send({ ...increment, ...key("new") }), "object");
});

const budgeted = (name: string, more: object = {}) => ({ key: { ...key(name).key, budgetBytes: 100_000, ...more } });

/** Stores answers until the subject is refused, and returns how many. */
function fill(replica: Replica, subject: string): number {
  let count = 0;
  while (replica.send({ ...increment, ...budgeted(`${1000 + count}`), subject }) !== "~TooManyKeys") count++;
  return count;
}

test("with a budget, each further subject still gets an equal share, up to three budgets in all", () => {
  const replica = new Replica();
  const counts = Array.from({ length: 20 }, (_, index) => fill(replica, `${10 + index}`));
  for (const index of [1, 2, 3, 9]) assert.ok(Math.abs(counts[index]! - counts[0]! / (index + 1)) <= 2, `${counts}`);
  assert.ok(counts.reduce((sum, count) => sum + count) <= 3 * counts[0]! + 3);
  assert.is(typeof replica.send({ ...increment, ...budgeted("1000"), subject: "10" }), "object");
});

test("an acknowledgement frees the key of a single attempt, and otherwise refuses late attempts", () => {
  const replica = new Replica();
  for (const name of ["single", "retried"]) replica.send({ ...increment, ...budgeted(name) });
  const acks = [
    { name: "single", isOnlyAttempt: true },
    { name: "retried", isOnlyAttempt: false },
  ];
  replica.send({ ...increment, ...budgeted("foreign", { acks }), subject: "other" });
  assert.is(typeof replica.send({ ...increment, ...budgeted("retried") }), "object");
  replica.send({ ...increment, ...budgeted("next", { acks }) });
  replica.restart();
  assert.is(replica.send({ ...increment, ...budgeted("retried") }), "~Acknowledged");
  assert.is(replica.send({ ...increment, ...key("retried") }, NODE, 1), "~Acknowledged");
  assert.is(replica.read("n"), "4");
  replica.send({ ...increment, ...budgeted("single") });
  assert.is(replica.read("n"), "5");
});

test("a subject at its share frees capacity with the acknowledgements of the same request", () => {
  const replica = new Replica();
  fill(replica, "s");
  const acks = ["1000", "1001"].map((name) => ({ name, isOnlyAttempt: true }));
  assert.is(typeof replica.send({ ...increment, ...budgeted("new", { acks }) }), "object");
});

const create = (ticket: string) => ({ type: "create", ticket, ttlMs: 1000, maxLeases: 2 });
const putUnder = (lease: string) => ({
  type: "call",
  lease,
  body: encodeCall("kv", "put", { key: lease, value: "up", ephemeral: true }, 2),
});

test("a key under a lease ends with that lease, also after a restore", () => {
  const replica = new Replica();
  for (const id of ["expires", "released"]) replica.send(putUnder(replica.send(create(id)).lease));
  assert.is(replica.send(create("third")), "~TooManyLeases");
  assert.is(replica.send({ ...putUnder("expires"), subject: "other" }), "~OtherSubject");
  replica.restart();
  replica.advance(999);
  replica.send({ type: "renew", lease: "expires" });
  replica.send({ type: "release", lease: "released" });
  replica.advance(999);
  assert.equal([replica.read("expires"), replica.read("released")], ["up", undefined]);
  replica.advance(1);
  assert.is(replica.send(putUnder("expires")), "~NoLease");
  assert.is(replica.read("expires"), undefined);
});

test("nothing of version 2 runs at feature level 1, or in a call of version 1", () => {
  const replica = new Replica();
  const additions = [create("a"), putUnder("a"), { ...increment, ...budgeted("k") }];
  for (const command of additions) assert.is(replica.send(command, NODE, 1), "InvalidInput");
  replica.machine.begin(replica.machine.versions.map((one) => (one.name === "~system" ? { ...one, version: 1 } : one)));
  for (const command of additions) assert.is(replica.send(command), "WrongMachine");
  assert.is(replica.read("n"), undefined);
});

test("under random requests, a replica that keeps restarting from snapshots stays equal, tokens rise, and nothing is left", () => {
  for (let seed = 1; seed <= sample(4, 20); seed++) {
    const random = new Mutator(seed);
    const [steady, restarting] = [new Replica(), new Replica()];
    const holders = new Map<string, bigint>();
    let highest = 0n;
    for (let step = 0; step < 300; step++) {
      const ticket = `t${random.below(6)}`;
      const node = random.pick([NODE, OTHER_NODE]);
      const keyed = random.below(3) === 0 ? key(`${ticket}-${step >> 5}`) : undefined;
      // As on a real node, a ticket belongs to one request, which has one key.
      const own = keyed === undefined ? ticket : `${keyed.key.name}${node}`;
      const options = {
        ...keyed,
        how: random.pick(["wait", "wait", "ifAvailable", "steal"]),
        isLast: random.below(8) === 0,
      };
      const ms = random.below(700);
      const act = random.pick<(replica: Replica) => unknown>([
        ...Array(4).fill((replica: Replica) => replica.acquire(own, options, node)),
        (replica) => replica.send({ type: "leave", ticket: own, ...keyed }, node),
        (replica) => replica.send({ type: "release", lease: own }),
        (replica) => replica.advance(ms),
        (replica) => replica.endSession(node),
      ]);
      if (random.below(10) === 0) restarting.restart();
      const result = act(steady) as { lease?: string; token: bigint } | undefined;
      assert.equal(act(restarting), result);
      if (result?.lease === undefined || [...holders.values()].includes(result.token)) continue;
      assert.ok(result.token > highest, `seed ${seed}, step ${step}`);
      highest = result.token;
      holders.set(`${step}${result.lease}`, result.token);
    }
    assert.ok(holders.size > 10);
    assert.equal([restarting.notices, restarting.chunks], [steady.notices, steady.chunks]);
    for (const node of [NODE, OTHER_NODE]) steady.endSession(node);
    steady.advance(10_000);
    assert.equal(
      withoutRevision(steady.chunks, (one) => withSystem([kv, one])),
      new Replica().chunks,
    );
    assert.ok(steady.acquire("last", { how: "ifAvailable" }).token);
  }
});

test.run();
