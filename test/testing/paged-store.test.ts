// The law of paged stores: whenever a page looks, a live one shows the beginning of its list, each entry once and in
// order, at the position and with the patches of the client's other stores. `hasMore` says whether the list goes on.
// An entry that it has shown stays while the list has it, unless the list has been longer than ten pages.
// PAGE_SEEDS sets the number of simulated clusters, PAGE_ROUNDS the length of each run, and VIEWSTAMP_SEED the first seed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, pagedStore, pageOf, query, Table } from "../../mod.ts";
import { openTest } from "../../src/entry/testing.ts";
import { simulate } from "../../src/testing/simulator/simulate.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../harness/seeds.ts";
import { sleep, test as virtualTest } from "../harness/virtual-time.ts";

const byRank = (row) => [row.rank];
function* byTag(row) {
  for (let tag = 0; tag < row.rank % 3; tag++) yield [tag];
}
const isOdd = ({ rank }) => rank % 2 === 1;

/** Each list as a scan, and as its plain reference. */
const LISTS = {
  keys: [(rows, range) => rows.between(10, 50, range), (all) => all.filter(({ id }) => id >= 10 && id <= 50)],
  ranked: [(rows, range) => rows.by(byRank, [], range), (all) => all.toSorted((a, b) => a.rank - b.rank)],
  newest: [
    (rows, range) => rows.by(byRank, [], { ...range, reverse: true }).filter(([, row]) => isOdd(row)),
    (all) =>
      all
        .toSorted((a, b) => a.rank - b.rank)
        .filter(isOdd)
        .toReversed(),
  ],
  tagged: [
    (rows, range) => rows.by(byTag, [], range),
    (all) => [0, 1].flatMap((tag) => all.filter(({ rank }) => tag < rank % 3)),
  ],
};

/** The orders that one query has in turn. */
const DEPLOYS = [
  (rows, range) => rows.by(byRank, [], range),
  (rows, range) => rows.by(byRank, [], { ...range, reverse: true }),
  (rows, range) => rows.between(0, 99, { ...range, reverse: true }),
  (rows, range) => rows.by(byRank, [], range),
];

function* whileBelow(entries, limit: number, count: (id: number, at: number) => number) {
  let at = 0;
  for (const [id] of entries) {
    if (count(id, at++) >= limit) return;
    yield id;
  }
}
const ids = (entries) => entries.map(([id]) => id);

/** What a query may do to its scan, and whether each entry's fate depends on that entry alone. */
const ADAPTED = {
  filter: [(entries) => ids(entries).filter((id) => id % 5 === 0), true],
  none: [(entries) => ids(entries).filter(() => false), true],
  flatMap: [(entries) => entries.flatMap(([id]) => (id % 2 === 0 ? [id] : [])), true],
  bound: [(entries) => whileBelow(entries, 7, (id) => id), true],
  generous: [(entries) => ids(entries).take(1000), true],
  take: [(entries) => ids(entries).take(3), false],
  filteredTake: [(entries) => ids(entries.filter(([id]) => id % 3 === 0).take(3)), false],
  takeFirst: [(entries) => ids(entries.take(8)).filter((id) => id % 5 === 0), false],
  takeInVain: [(entries) => ids(entries.take(4)).filter((id) => id > 10), false],
  takeToAnItem: [(entries) => ids(entries.take(6)).filter((id) => id === 5 || id > 15), false],
  readBudget: [(entries) => whileBelow(entries, 8, (_id, at) => at).filter((id) => id % 6 === 0), false],
  drop: [(entries) => ids(entries).drop(1), false],
  counted: [(entries) => ids(entries).filter((_id, at) => at < 3), false],
  budget: [(entries) => whileBelow(entries, 3, (_id, at) => at), false],
} as const;

const shelf = defineMachine({
  name: "shelf",
  version: 1,
  init: () => ({ rows: new Table(), members: new Table([["ada", true]]) }),
  indexes: { rows: { byRank, byTag } },
  commands: {
    write: command(
      v.any(),
      ({ rows }, changes) => {
        for (const [id, rank] of changes) rank === null ? rows.delete(id) : rows.set(id, { id, rank, marks: [] });
      },
      { allow: "anyone" },
    ),
    mark: command(
      v.any(),
      ({ rows }, { id, mark }) => {
        const row = rows.get(id);
        if (row !== undefined) rows.set(id, { ...row, marks: [...row.marks, mark] });
      },
      { allow: "anyone" },
    ),
    deploy: command(v.undefined(), ({ members }) => void members.set(String(members.size), true), { allow: "server" }),
    expel: command(v.string(), ({ members }, name) => members.delete(name), { allow: "server" }),
  },
  queries: {
    all: query(v.undefined(), ({ rows }) => [...rows.values()], { allow: "anyone" }),
    list: query(
      v.object({ name: v.string(), page: v.any() }),
      ({ rows }, { name, page }) => pageOf(page, (range) => LISTS[name][0](rows, range).map(([, row]) => row)),
      { allow: ({ members }, _input, ctx) => members.has(ctx.subject) },
    ),
    deployed: query(
      v.any(),
      ({ rows, members }, { page }) =>
        pageOf(page, (range) => DEPLOYS[members.size - 1](rows, range).map(([id]) => id)),
      { allow: "anyone" },
    ),
    adapted: query(
      v.any(),
      ({ rows }, { name, page }) => pageOf(page, (range) => ADAPTED[name][0](rows.between(0, 99, range))),
      { allow: "anyone" },
    ),
    untilNegative: query(
      v.any(),
      ({ rows }, { page }) =>
        pageOf(page, function* (range) {
          for (const [id, { rank }] of rows.between(0, 99, range)) {
            if (rank < 0) return;
            yield id;
          }
        }),
      { allow: "anyone" },
    ),
    bounded: query(
      v.any(),
      ({ rows }, { isIndexed, own, page }) =>
        pageOf(page, (range) =>
          ids(isIndexed ? rows.by(byRank, [], { ...own, ...range }) : rows.between(0, 99, { ...range, ...own })),
        ),
      { allow: "anyone" },
    ),
    unranged: query(v.any(), ({ rows }, { page }) => pageOf(page, () => rows.values()), { allow: "anyone" }),
    sorted: query(v.any(), ({ rows }, { page }) => pageOf(page, (range) => [...rows.by(byRank, [], range)].sort()), {
      allow: "anyone",
    }),
  },
});

const listOf = (client, name: string, pageSize: number) =>
  pagedStore(client.list, { name }, { subject: "ada", pageSize });
const newNotes = () => ({ pages: new Map(), faults: [], looks: 0, long: 0, patched: 0, kept: 0 });

class Page {
  readonly views;
  readonly #all;
  readonly #notes;

  constructor(client, notes, random) {
    this.#notes = notes;
    this.#all = client.all.store();
    this.views = Object.keys(LISTS).map((name) => {
      const size = random.integer(1, 4);
      return { name, size, store: listOf(client, name, size), last: [], live: [], longest: 0 };
    });
    this.#all.subscribe(() => this.look());
  }

  look() {
    const all = this.#all.getSnapshot();
    for (const view of this.views) {
      const { value, isLive, hasMore, error } = view.store.getSnapshot();
      const fault = (text) => this.#notes.faults.push(`${view.name}: ${text}`);
      if (error !== undefined && error.code !== "Closed") fault(`has ${error}`);
      if (value === undefined && view.last.length > 0) fault("has lost its value");
      const old = new Map(view.last.map((row) => [JSON.stringify(row), row]));
      if (view.name !== "tagged" && value?.some((row) => (old.get(JSON.stringify(row)) ?? row) !== row))
        fault("a row has lost its identity");
      view.last = value ?? [];
      const wanted = LISTS[view.name][1](all.value ?? []);
      view.longest = Math.max(view.longest, wanted.length);
      if (!isLive || !all.isLive) continue;
      if (JSON.stringify(value) !== JSON.stringify(wanted.slice(0, value.length)))
        fault(`shows ${JSON.stringify(value)} of ${JSON.stringify(wanted)}`);
      if (hasMore !== value.length < wanted.length) fault(`hasMore is ${hasMore}`);
      if (hasMore && value.length < view.size) fault("has less than a page");
      const places = new Set(view.live.map(({ id, rank }) => `${id} ${rank}`));
      const hidden = wanted.slice(value.length).filter(({ id, rank }) => places.has(`${id} ${rank}`));
      // A row of "tagged" has several entries.
      const gone = hidden.find(({ id }) => !value.some((row) => row.id === id));
      const mustKeep = view.longest <= 10 * view.size;
      if (gone !== undefined && mustKeep) fault(`has lost the row ${gone.id}`);
      if (mustKeep && hasMore) this.#notes.kept++;
      view.live = value;
      this.#notes.looks++;
      if (value.length > 3 * view.size) this.#notes.long++;
    }
  }

  toggle(view) {
    view.leave = view.leave === undefined ? view.store.subscribe(() => this.look()) : void view.leave();
  }

  /** The patch changes no order, so it means the same on the list and on its reference. */
  mark(client, input) {
    const marked = (rows) => {
      if (input.id % 2 === 0)
        return rows.map((row) => (row.id === input.id ? { ...row, marks: [...row.marks, input.mark] } : row));
      // The mistake of changing the argument.
      for (const row of new Set(rows)) if (row.id === input.id) row.marks = [...row.marks, input.mark];
      return rows;
    };
    const optimistic = (update) => {
      for (const { name, store } of [{ store: this.#all }, ...this.views]) {
        let last = new Map();
        update(store, (rows) => {
          const now = new Map(rows.filter(({ marks }) => marks.length === 0).map((row) => [JSON.stringify(row), row]));
          if (name !== "tagged" && now.entries().some(([text, row]) => (last.get(text) ?? row) !== row))
            this.#notes.faults.push(`${name}: a row has lost its identity for a patch`);
          last = now;
          return marked(rows);
        });
      }
    };
    const sent = client.mark(input, { optimistic });
    if (this.views.some(({ store }) => store.getSnapshot().value?.some(({ marks }) => marks.includes(input.mark))))
      this.#notes.patched++;
    return sent;
  }
}

const OUTAGES = ["Timeout", "SessionExpired", "Overloaded", "Closed"];

async function workload({ client, number, round, random, sleep, notes }) {
  const page = notes.pages.getOrInsertComputed(client, () => new Page(client, notes, random));
  const calls = [];
  const start = (call) => calls.push(call.catch((error) => OUTAGES.includes(error.code) || notes.faults.push(error)));
  for (let step = 0; step < 8; step++) {
    const kind = random.pick(["write", "write", "mark", "more", "more", "more", "toggle"]);
    const view = random.pick(page.views);
    if (kind === "write") {
      const deleted = random.pick([0, 0.3, 1]);
      const change = () => [random.integer(0, 60), random.chance(deleted) ? null : random.integer(0, 20)];
      start(client.write(Array.from({ length: random.pick([1, 2, 5, 40]) }, change)));
    }
    if (kind === "mark") start(page.mark(client, { id: view.last[0]?.id ?? 0, mark: `${number}.${round}.${step}` }));
    if (kind === "toggle" || (kind === "more" && view.leave === undefined)) page.toggle(view);
    if (kind === "more") view.store.loadMore();
    page.look();
    if (random.chance(0.7)) await sleep(random.pick([0, 1, 5, 20]));
  }
  await Promise.all(calls);
}

const checkNotes = ({ faults }) => assert.equal(faults.slice(0, 3), []);

test("the law holds in simulated clusters, through reconnects, failovers and other clients' writes", async () => {
  const tally = { looks: 0, long: 0, patched: 0, kept: 0 };
  const { ok, text } = await simulate({
    machine: shelf,
    firstSeed: SEED,
    seeds: Number(process.env["PAGE_SEEDS"] ?? sample(2, 20)),
    clients: 2,
    rounds: Number(process.env["PAGE_ROUNDS"] ?? 10),
    workload,
    notes: newNotes,
    check({ notes }) {
      checkNotes(notes);
      for (const name of Object.keys(tally)) tally[name] += notes[name];
    },
  });
  assert.ok(ok, text);
  assert.ok(tally.long > 0 && tally.patched > 0 && tally.kept > 0, JSON.stringify(tally));
  if (process.env["PAGE_SEEDS"]) console.log(tally);
});

virtualTest("the law holds in openTest, and loadMore reaches the end of each list", async () => {
  await using app = await openTest({ machines: [shelf] });
  const [client, notes, random] = [app.machines.shelf, newNotes(), new Random(SEED)];
  for (let round = 0; round < sample(20, 100); round++)
    await workload({ client, number: 1, round, random, sleep, notes });
  const page = notes.pages.get(client);
  for (const view of page.views) {
    if (view.leave === undefined) page.toggle(view);
    for (let turn = 0; turn < 150; turn++) await view.store.sync().then(view.store.loadMore);
    assert.equal(view.store.getSnapshot().value, LISTS[view.name][1](await client.all()));
  }
  checkNotes(notes);
});

async function filled(count: number) {
  const app = await openTest({ machines: [shelf] });
  await app.machines.shelf.write(Array.from({ length: count }, (_, id) => [id, id]));
  return app;
}

const settled = async ({ sync }) => {
  for (let turn = 0; turn < 5; turn++) await sync();
};

virtualTest("a double click loads one page, and equal arguments give the same store", async () => {
  await using app = await filled(20);
  const store = listOf(app.machines.shelf, "ranked", 3);
  assert.is(listOf(app.machines.shelf, "ranked", 3), store);
  assert.is.not(listOf(app.machines.shelf, "ranked", 4), store);
  assert.equal(store.getServerSnapshot(), { value: undefined, error: undefined, isLive: false, hasMore: false });
  store.subscribe(() => {});
  await settled(store);
  store.loadMore();
  store.loadMore();
  await settled(store);
  assert.is(store.getSnapshot().value.length, 6);
});

virtualTest("a feed that grows at the top stays live, and follows few pages however long it runs", async () => {
  await using app = await filled(0);
  const client = app.machines.shelf;
  let followed = 0;
  const counting = {
    store(...given) {
      const store = client.list.store(...given);
      const subscribe = (listener) => {
        const leave = store.subscribe(listener);
        followed++;
        return () => {
          followed--;
          leave();
        };
      };
      return given[0].page.size === 0 ? store : counted.getOrInsert(store, { ...store, subscribe });
    },
  };
  const counted = new Map();
  const add = (id) =>
    client.write([
      [id, 2 * id + 1],
      [id - 12, null],
    ]);
  for (let id = 0; id < 12; id++) await add(id);
  const store = pagedStore(counting, { name: "newest" }, { subject: "ada", pageSize: 3 });
  const lives = [];
  const leave = store.subscribe(({ isLive, value }) => value && lives.push(isLive));
  await settled(store).then(store.loadMore);
  for (let id = 12; id < 200; id++) await add(id).then(() => settled(store));
  assert.is(store.getSnapshot().value.length, 12);
  assert.not(lives.includes(false));
  assert.ok(followed <= 10, `${followed} pages`);
  leave();
  assert.is(followed, 0);
});

virtualTest("a row that was shown stays when rows are added, also before the first page has a fixed end", async () => {
  for (const count of [3, 9]) {
    await using app = await filled(count);
    const client = app.machines.shelf;
    const store = listOf(client, "ranked", 3);
    const shown = new Set();
    store.subscribe(({ value }) => {
      if (value === undefined) return;
      if (shown.size === 0) void client.write([[50, -1]]);
      shown.add(value.map(({ id }) => id).join());
    });
    await settled(store);
    await client.write([[51, 20]]);
    await settled(store);
    assert.equal([...shown], ["0,1,2", "50,0,1,2", ...(count === 3 ? ["50,0,1,2,51"] : [])]);
    assert.is(store.getSnapshot().hasMore, count > 3);
  }
});

virtualTest("a row stays that was shown because its list shrank while loadMore was under way", async () => {
  await using app = await filled(9);
  const store = listOf(app.machines.shelf, "ranked", 3);
  const shown = [];
  store.subscribe(({ value = [] }) => shown.push(value.at(-1)?.id ?? 0));
  await settled(store);
  const written = app.machines.shelf.write([0, 3].map((id) => [id, null]));
  store.loadMore();
  await written.then(() => settled(store));
  assert.equal(shown, shown.toSorted());
  assert.ok(shown.at(-1) >= 5);
});

virtualTest("a store grows by about ten pages on its own, and leaves the rest to loadMore", async () => {
  await using app = await filled(0);
  const store = listOf(app.machines.shelf, "ranked", 2);
  store.subscribe(() => {});
  await settled(store);
  await app.machines.shelf.write(Array.from({ length: 200 }, (_, id) => [id, id]));
  for (let turn = 0; turn < 6; turn++) await settled(store);
  const { value, isLive, hasMore } = store.getSnapshot();
  assert.equal([value.length, isLive, hasMore], [22, true, true]);
  store.loadMore();
  await settled(store);
  assert.is(store.getSnapshot().value.length, 24);
});

virtualTest(
  "a scan that takes, drops or counts its entries is refused, and any other gives its whole list",
  async () => {
    await using app = await filled(20);
    for (const [name, [adapt, isSound]] of Object.entries(ADAPTED))
      for (const pageSize of [3, 5]) {
        const store = pagedStore(app.machines.shelf.adapted, { name }, { pageSize });
        const leave = store.subscribe(() => {});
        for (let turn = 0; turn < 25 && !store.getSnapshot().error; turn++) await store.sync().then(store.loadMore);
        const { value, error } = store.getSnapshot();
        const entries = Array.from({ length: 20 }, (_, id) => [id]);
        if (isSound) assert.equal([value, error], [[...adapt(entries.values())], undefined], name);
        else assert.match(String(error), "pageOf needs a scan", name);
        leave();
      }
  },
);

virtualTest("a scan that ends inside a page is refused if later pages would go on behind the gap", async () => {
  await using app = await filled(9);
  const { untilNegative, write } = app.machines.shelf;
  const store = pagedStore(untilNegative, {}, { pageSize: 3 });
  store.subscribe(() => {});
  for (let page = 0; page < 3; page++) await settled(store).then(store.loadMore);
  await write([[7, -1]]);
  await settled(store);
  assert.equal(store.getSnapshot().value, [0, 1, 2, 3, 4, 5, 6]);
  await write([[1, -1]]);
  await settled(store);
  assert.match(String(store.getSnapshot().error), "pageOf needs a scan");
});

virtualTest("a scan's own cursors bound its list, also for a caller who brings a cursor from outside", async () => {
  await using app = await filled(10);
  const { bounded } = app.machines.shelf;
  for (const [isIndexed, own, wanted] of [
    [false, { after: 2, through: 7 }, [3, 4, 5, 6, 7]],
    [false, { after: 8, through: 3, reverse: true }, [7, 6, 5, 4, 3]],
    [true, { after: [2, 2], through: [7, 7] }, [3, 4, 5, 6, 7]],
    [true, { from: [7], through: [3, 3], reverse: true }, [7, 6, 5, 4, 3]],
  ]) {
    const store = pagedStore(bounded, { isIndexed, own }, { pageSize: 2 });
    store.subscribe(() => {});
    for (let page = 0; page < 4; page++) await settled(store).then(store.loadMore);
    assert.equal([store.getSnapshot().value, store.getSnapshot().hasMore], [wanted, false]);

    const nextAfter = async (size) =>
      (await bounded({ isIndexed, own: { reverse: own.reverse }, page: { size } })).next;
    const page = { after: await nextAfter(1), through: await nextAfter(9) };
    assert.equal((await bounded({ isIndexed, own, page })).items, wanted);
  }
});

virtualTest("a patch finds a row of the view by its identity, also after loadMore", async () => {
  await using app = await filled(6);
  const store = listOf(app.machines.shelf, "ranked", 3);
  store.subscribe(() => {});
  await settled(store).then(store.loadMore);
  await settled(store);
  const [gone, ...others] = store.getSnapshot().value;
  const optimistic = (update) => update(store, (rows) => rows.filter((row) => row !== gone));
  const sent = app.machines.shelf.write([[gone.id, null]], { optimistic });
  assert.equal(store.getSnapshot().value, others);
  await sent;
});

virtualTest("a list begins again when its query gets another direction or another kind of position", async () => {
  await using app = await filled(10);
  const store = pagedStore(app.machines.shelf.deployed, {}, { pageSize: 2 });
  let wanted = Array.from({ length: 10 }, (_, id) => id);
  const shown = [];
  store.subscribe(({ isLive, value }) => isLive && shown.push(value));
  for (const isReversed of [true, true, false]) {
    for (let pages = 1; pages < 4; pages++) await settled(store).then(store.loadMore);
    await settled(store);
    assert.equal(shown.splice(0).at(-1), wanted.slice(0, 8));
    await app.machines.shelf.deploy();
    await settled(store);
    wanted = wanted.toSorted((a, b) => (isReversed ? b - a : a - b));
    assert.equal(shown, [wanted.slice(0, 2)]);
  }
});

virtualTest("a removed member loses the whole list", async () => {
  await using app = await filled(20);
  const store = listOf(app.machines.shelf, "ranked", 3);
  store.subscribe(() => {});
  await settled(store).then(store.loadMore);
  await app.machines.shelf.expel("ada");
  await settled(store);
  const { value, error, hasMore } = store.getSnapshot();
  assert.equal([value, error.code, hasMore], [undefined, "NotAllowed", false]);
});

virtualTest("a caller without a store follows next, and bad requests and scans are refused", async () => {
  await using app = await filled(7);
  const client = app.machines.shelf;
  const ask = (page) => client.list({ name: "ranked", page }, { subject: "ada" });
  const first = await ask({ size: 4 });
  const second = await ask({ size: 4, after: first.next });
  assert.equal([[...first.items, ...second.items], second.next], [await client.all(), undefined]);
  for (const page of [null, 4, { size: -1 }, { size: 1001 }, { size: "4" }, { after: 4 }, { after: [["4", 4], false] }])
    assert.is(await ask(page).catch(({ code }) => code), "InvalidPage");
  assert.match(await ask({ limit: 2 }).catch(({ data }) => data), "only size, after and through");
  for (const name of ["unranged", "sorted"])
    assert.match(await client[name]({ page: {} }).catch(String), "pageOf needs a scan");
  for (const given of [[client.write, {}], [client.all], [client.list, { name: "keys" }, { pageSize: 0 }]])
    assert.throws(
      () => pagedStore(...given),
      ({ code }) => code === "InvalidOptions",
    );
});

test.run();
