// From feature level 9, handlers draw from the log's secret seed: equal on every replica, and never twice the same.

import { chacha20 } from "@noble/ciphers/chacha.js";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { SecretRandom } from "../../../src/kernel/util/secret-random.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { Host, SESSION } from "./support.ts";

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
const draw = (ctx?) => [Math.random(), crypto.randomUUID(), ...(ctx ? [ctx.random()] : [])];

function dice(name = "dice", more = {}) {
  const parts = {
    name,
    init: () => ({ first: [Math.random()], drawn: [] }),
    commands: { roll: command(v.any(), ({ drawn }, _input, ctx) => void drawn.push(...draw(ctx), ...draw(ctx))) },
    queries: { state: query(v.any(), (state) => state), roll2: query(v.any(), () => draw()) },
    deadline: () => 0,
    tick: ({ drawn }, ctx) => void drawn.push(...draw(ctx)),
    sessionEnded: ({ drawn }, _session, ctx) => void drawn.push(...draw(ctx)),
    ...more,
  };
  const migrate = (old) => ({ ...old, drawn: [...old.drawn, ...draw()] });
  const after = (previous) => defineMachine({ ...parts, version: previous.version + 1, previous, migrate });
  return after(after(defineMachine({ ...parts, version: 1 })));
}

/** Two machines, through every kind of entry. */
function history(seed: number, level = 9, more = {}) {
  const names = ["dice", "more"];
  const host = new Host(withSystem([dice("dice", more), dice("more", more)], level));
  const newest = host.machine.versions;
  host.machine.begin(newest.map((one) => (names.includes(one.name) ? { ...one, version: 1 } : one)));
  host.seed = new Uint8Array(32).fill(seed);
  for (const name of [...names, ...names]) host.value(name, "roll");
  host.tick();
  const shared = host.context();
  for (const session of [SESSION, "1.2"]) host.machine.endSession(session, true, shared);
  assert.ok(host.machine.upgrade(newest, host.context()));
  const states = names.map((name) => host.ask(name, "state"));
  return { host, first: states[0].first, drawn: states.flatMap(({ drawn }) => drawn) };
}

const numbers = (values) => values.filter((value) => typeof value === "number");

test("replicas draw the same, and no value comes again in another run, machine or seed", () => {
  const [one, other] = [history(1).drawn, history(2).drawn];
  assert.equal(history(1).drawn, one);
  assert.is(new Set([...one, ...other]).size, 100);
  for (const value of one) assert.ok(typeof value === "number" ? value >= 0 && value < 1 : UUID.test(value), value);
});

test("the numbers of a seed are part of the format", () => {
  assert.equal(history(1).drawn.slice(0, 3), [
    0.28516090284005524,
    "07ddb1e5-d852-4441-9df5-5c520b340215",
    0.8248502285248994,
  ]);
});

test("a stream is the key stream of ChaCha20, across its buffers", () => {
  const key = Uint8Array.from({ length: 32 }, (_, at) => at);
  const nonce = Uint8Array.fromHex("0500000001000000feffffff");
  const words = new DataView(chacha20(key, nonce, new Uint8Array(8000)).buffer);
  const stream = new SecretRandom(key, 2 ** 32 + 5, -2);
  for (let at = 0; at < 8000; at += 8) {
    const bits = (words.getUint32(at, true) >>> 5) * 2 ** 26 + (words.getUint32(at + 4, true) >>> 6);
    assert.is(stream.next(), bits / 2 ** 53);
  }
});

test("level 8 ignores a seed, and leaves randomUUID to the host", () => {
  const [one, other] = [history(1, 8).drawn, history(2, 8).drawn];
  assert.equal(numbers(one), numbers(other));
  assert.is.not(one[1], history(1, 8).drawn[1]);
});

test("init draws the same for every seed, also in a machine that is added later", () => {
  assert.equal(history(1).first, history(2).first);
  const added = (seed) => {
    const host = new Host(withSystem([dice("dice"), dice("more")]));
    const all = host.machine.versions;
    host.machine.begin(all.filter(({ name }) => name !== "more"));
    host.seed = new Uint8Array(32).fill(seed);
    assert.ok(host.machine.upgrade(all, host.context()));
    host.value("more", "roll");
    return host.ask("more", "state");
  };
  assert.equal(added(1).first, added(2).first);
  assert.is.not(added(1).drawn[0], added(2).drawn[0]);
});

test("an id of init is the host's, so that no other cluster has it", () => {
  const first = () => history(1, 9, { init: () => ({ first: crypto.randomUUID(), drawn: [] }) }).first;
  assert.is.not(first(), first());
});

test("a query, code outside handlers, and a machine without the check get the host's ids", () => {
  const { randomUUID } = crypto;
  const { host } = history(1);
  assert.is(crypto.randomUUID, randomUUID);
  assert.is.not(host.ask("dice", "roll2")[1], host.ask("dice", "roll2")[1]);
  const unchecked = (seed) => history(seed, 9, { checks: { randomness: false } }).drawn;
  const [one, again, other] = [1, 1, 2].map(unchecked);
  assert.equal([one[1] === again[1], one[2] === again[2], one[2] === other[2]], [false, true, false]);
});

test("openTest draws the same in every run, and other values in each command", async () => {
  const run = async () => {
    await using app = await openTest({ machines: [dice("dice", { deadline: () => undefined })] });
    for (const input of [1, 2]) await app.machines.dice.roll(input);
    return (await app.machines.dice.state(0)).drawn;
  };
  const drawn = await run();
  assert.equal(await run(), drawn);
  assert.is(new Set(drawn).size, 12);
});

test.run();
