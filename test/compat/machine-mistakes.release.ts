// A directory that 0.13.0 wrote with a mistake that is now prevented opens with the state that it had. The new rules
// hold from the switch on. The archive has those directories, so the machines here stand for deployed ones.
import { deepStrictEqual } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, open, query, Table } from "../../mod.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { loadArchive, unpack } from "./archive.ts";
import { restoreDate, setDate } from "./surroundings.ts";

const { writtenAt, directories } = loadArchive(new URL("mistakes-0.13.0.br", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "viewstamp-mistakes-"));
test.before(() => setDate(writtenAt + 60_000));
test.after(() => {
  restoreDate();
  rmSync(folder, { recursive: true });
});

/** `act` is a command, and `look` a query. */
function definitionOf({ init, act = () => {}, look = () => {} }) {
  const shown = (value) => (value instanceof Table ? [...value] : value);
  return {
    name: "m",
    version: 1,
    init,
    commands: { act: command(v.undefined(), (state) => act(state)) },
    queries: {
      look: query(v.undefined(), (state) => look(state)),
      dump: query(v.undefined(), (state) =>
        Object.fromEntries(Object.entries(state).map(([k, one]) => [k, shown(one)])),
      ),
    },
  };
}

const start = (data: string, machine, more = {}) =>
  open({ ...PATIENT_CLIENT, data, machines: [machine], observer() {}, ...more });

const runsNewest = ({ version, able }) => version === able.at(-1);

async function stateIn(data: string, machine, more = {}) {
  await using app = await start(data, machine, more);
  return await app.machines.m.dump();
}

/** 0.13.0 executed `act` and `look` once, which `left` shows. `strictly` checks one more call after the switch. */
const MISTAKES = {
  "half a command": {
    init: () => ({ from: 100, to: 0 }),
    act(state) {
      state.from -= 10;
      throw new Error("no such account");
    },
    left: (state) => state.from === 90,
    async strictly(calls, before) {
      await rejection(calls.act(), "MachineFailed");
      deepStrictEqual(await calls.dump(), before);
    },
  },
  "a query that sorts": {
    init: () => ({ list: [] }),
    act: ({ list }) => list.push(3, 1, 2),
    look: ({ list }) => list.sort(),
    left: ({ list }) => list.join() === "1,2,3",
    async strictly(calls) {
      await calls.act();
      await calls.look();
      assert.equal((await calls.dump()).list, [1, 2, 3, 3, 1, 2]);
    },
  },
  "a row that is changed in place": {
    init: () => ({ shows: new Table([["a", { seats: 2 }]]), sold: 0 }),
    act(state) {
      state.shows.get("a").seats--;
      state.sold++;
    },
    left: ({ shows, sold }) => shows[0][1].seats === 2 && sold === 1,
    async strictly(calls, before) {
      assert.match((await rejection(calls.act(), "MachineFailed")).cause.message, "shows.set(");
      deepStrictEqual(await calls.dump(), before);
    },
  },
  "the clock and randomness": {
    init: () => ({ stamps: [] }),
    act: ({ stamps }) => stamps.push([Date.now(), new Date(), Math.random()]),
    left: ({ stamps }) => stamps.length === 1,
    async strictly(calls) {
      await calls.act();
      const [now, date] = (await calls.dump()).stamps[1];
      assert.ok(now === date.getTime() && Math.abs(now - Date.now()) < 600_000, `${now} at ${Date.now()}`);
    },
  },
  "rows from outside the state": {
    init: () => ({ ids: new Table() }),
    act: ({ ids }) => void ids.set(ids.size, crypto.randomUUID()),
    left: ({ ids }) => ids.length === 1,
  },
  "reversed with a prefix": {
    init: () => ({
      posts: new Table([
        [["a", 1], "of a"],
        [["b", 1], "of b"],
      ]),
      found: [],
    }),
    act: ({ posts, found }) => found.push(posts.reversed(["b"]).next().value[1]),
    left: ({ found }) => found.join() === "of a",
    async strictly(calls) {
      await calls.act();
      assert.equal((await calls.dump()).found, ["of a", "of b"]);
    },
  },
};

for (const [name, mistake] of Object.entries(MISTAKES))
  test(name, async () => {
    // Where a replay of the log gives the same state, there is also a copy from before the close.
    const { before, ...copies } = directories[name];
    assert.ok(mistake.left(before), "0.13.0 made the mistake");

    const machine = defineMachine(definitionOf(mistake));
    for (const [copy, files] of Object.entries(copies)) {
      const place = join(folder, `${name}, ${copy}`);
      unpack(files, place);
      deepStrictEqual(await stateIn(place, machine), before);
      const app = await start(place, machine, { upgradeAfterMs: 0 });
      await until("the switch", async () => (await app.node.status()).machines.every(runsNewest));
      deepStrictEqual(await app.machines.m.dump(), before);
      await mistake.strictly?.(app.machines.m, before);
      const after = await app.machines.m.dump();
      await app.close();
      deepStrictEqual(await stateIn(place, machine), after);
    }
  });

const till = { init: () => ({ sum: 0 }), act: (state) => (state.sum += 5) };

/** Each `later` builds on version 1, as it was deployed or as the error says to fix it. Each ran `act` once. */
const REFUSED = {
  "a version that lacks tick": {
    first: { deadline: () => undefined, tick() {} },
    advice: /write tick: undefined/,
    later: (first, isFixed) =>
      defineMachine({
        ...definitionOf(till),
        version: 2,
        previous: first,
        migrate: (state) => ({ ...state, note: "" }),
        ...(isFixed && { tick: undefined }),
      }),
    state: { sum: 10, note: "" },
  },
  "a spread that skips a migrate": {
    advice: /Set previous to the version before/,
    later(first, isFixed) {
      const toCents = ({ sum }) => ({ sum: sum * 100 });
      const second = defineMachine({ ...first, version: 2, previous: first, migrate: toCents });
      const migrate = (state) => ({ ...state, note: "" });
      return defineMachine({ ...second, version: 3, migrate, ...(isFixed && { previous: second }) });
    },
    state: { sum: 10, note: "" },
  },
};

for (const [name, { first, advice, later, state }] of Object.entries(REFUSED))
  test(name, async () => {
    const data = join(folder, name);
    unpack(directories[name].closed, data);
    const firstVersion = defineMachine({ ...definitionOf(till), ...first });
    assert.throws(() => later(firstVersion, false), advice);
    for (const more of [{}, { upgradeAfterMs: 0 }, {}])
      deepStrictEqual(await stateIn(data, later(firstVersion, true), more), state);
  });

test.run();
