// The law: after an edit and a kill at any moment, nothing acknowledged ever changes. The node serves the same replies
// and rows, or stops with `Diverged`. Unedited or harmlessly edited code always starts.
import { setImmediate as nextTurn } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { unlessThrown } from "../../../src/kernel/util/unless-thrown.ts";
import { filesIn, unpack } from "../../compat/archive.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { closeAll, newDirectory, openedHere } from "./support.ts";

const SHAPES = ["table", "indexed", "plain"];
const byCents = (row) => [row.cents];

/**
 * `code` has a number for each part that an edit can change. `runs` collects the reply of each execution, which is how
 * the test learns what a replay has answered.
 */
function shopOf(shape, code, runs = new Map()) {
  const centsOf = (id) => 100 + code.price + (id % 7 === 0 ? code.rarePrice : 0) + (id < 0 ? code.unusedPrice : 0);
  const noted = (id, reply) => runs.set(id, reply).get(id);
  const place = ({ rows }, id) => noted(id, void rows.set(id, { cents: centsOf(id) }));
  const placeReworded = (state, key) => {
    const row = { cents: centsOf(key) };
    state.rows.set(key, row);
    return noted(key, undefined);
  };
  return defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ rows: shape === "plain" ? new Map() : new Table(), due: 0 }),
    ...(shape === "indexed" && { indexes: { rows: { byCents } } }),
    commands: {
      place: command(v.number(), code.wording % 2 === 0 ? place : placeReworded),
      quote: command(v.number(), (_state, id) => noted(id, id + code.quote)),
      check: command(v.number(), (_state, id) => {
        if (noted(id, (id + code.limit) % 3 === 0)) throw new MachineError("REFUSED");
        return false;
      }),
      order: command(v.number(), (state, id) => noted(id, void (state.due = id))),
    },
    deadline: ({ due }) => (due === 0 ? undefined : 0),
    tick(state) {
      if (state.due !== 0) state.rows.set(-state.due, { cents: code.tick });
      state.due = 0;
    },
    queries: { rows: query(v.undefined(), ({ rows }) => [...rows.entries()].map(([id, { cents }]) => [id, cents])) },
  });
}

const HARMLESS = ["none", "wording", "unusedPrice"];
const HARMFUL = ["price", "rarePrice", "quote", "limit", "tick"];

/** The files at one instant. The thread pool may still be changing them, so they are read until they hold still. */
function filesNow(data) {
  for (let before = {}; ;) {
    const files = unlessThrown(() => filesIn(data));
    if (files !== undefined && isDeepStrictEqual(files, before)) return files;
    before = files;
  }
}

const outcomes = { started: 0, diverged: 0 };

async function history(seed) {
  const random = new SeededRandom(seed);
  const below = (count) => Math.floor(random.next() * count);
  const pick = (choices) => choices[below(choices.length)];
  const shape = pick(SHAPES);
  const snapshots = pick([{}, { snapshotEveryEntries: 20 }]);
  const open = (data, code, runs) =>
    openedHere({ data, machines: [shopOf(shape, code, runs)], ...PATIENT_NODE, ...snapshots });
  const [replies, rows] = [new Map(), new Map()];
  let code = Object.fromEntries([...HARMLESS, ...HARMFUL].map((part) => [part, 0]));
  let data = newDirectory();
  let app = await open(data, code);
  let lastId = 0;

  /** Resolves to the files of the moment of the kill. What arrives after it was never acknowledged. */
  async function callUntilKill() {
    const { shop } = app.machines;
    const calls = Array.from({ length: 1 + below(12) }, () =>
      pick(["place", "place", "quote", "check", "order", "rows"]),
    );
    let [answersLeft, files] = [1 + below(calls.length), undefined];
    const kill = () => (files ??= filesNow(data));
    const send = async (name) => {
      const id = ++lastId;
      const reply = await shop[name](name === "rows" ? undefined : id).catch((error) => {
        if (error instanceof MachineError) return true;
        throw error;
      });
      if (files !== undefined) return;
      if (name === "rows") for (const [key, cents] of reply) rows.set(key, cents);
      else replies.set(id, reply);
      if (name === "place") rows.set(id, 100 + code.price + (id % 7 === 0 ? code.rarePrice : 0));
      if (--answersLeft === 0) kill();
    };
    const sent = [];
    for (const name of calls) {
      sent.push(send(name));
      if (below(3) === 0) await sent.at(-1);
      for (let turns = below(3); turns > 0; turns--) await nextTurn();
      if (below(20) === 0) kill();
    }
    await Promise.all(sent);
    return files;
  }

  for (let round = 0; round < 5; round++) {
    const files = await callUntilKill();
    await closeAll();
    unpack(files, (data = newDirectory()));
    const part = pick(pick([HARMLESS, HARMFUL, HARMFUL]));
    const edited = { ...code, [part]: code[part] + 1 };
    const what = `seed ${seed}, round ${round}, ${shape}, an edit of ${part}`;
    const runs = new Map();
    try {
      app = await open(data, edited, runs);
      outcomes.started++;
    } catch (error) {
      assert.equal([error.code, HARMFUL.includes(part)], ["Diverged", true], `${what}: ${error.message}`);
      outcomes.diverged++;
      runs.clear();
      await (await open(data, code, runs)).close();
      app = await open(data, edited, runs);
    }
    const served = new Map(await app.machines.shop.rows());
    for (const [id, cents] of rows) assert.is(served.get(id), cents, `${what}: row ${id}`);
    for (const [id, reply] of runs) if (replies.has(id)) assert.is(reply, replies.get(id), `${what}: reply ${id}`);
    for (const [id, cents] of served) rows.set(id, cents);
    code = edited;
  }
}

test.after.each(closeAll);

test("a node that is killed and edited keeps what it has acknowledged, or stops with Diverged", async () => {
  for (let at = 0; at < sample(8, 60); at++) {
    await history(SEED + at);
    await closeAll();
  }
  assert.ok(outcomes.started > 0 && outcomes.diverged > 0, JSON.stringify(outcomes));
});

test.run();
