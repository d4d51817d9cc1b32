// Generated pages, and the plain reference for the five laws of stores:
// 1. Whenever a page looks, its live stores show one prefix of the log, which never shrinks.
// 2. On top are the patches of exactly those own commands that the prefix lacks, in the order of the calls.
// 3. The prefix has what an optimistic command or a `sync` has waited for.
// 4. Equal rows keep their identity.
// 5. An outage keeps a value, and an error of the query clears it until the next result.
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";

const COLUMNS = [0, 1, 2, 3];
const QUERIES = ["column", "scanned", "own", "moody"];
const rowsOf = ({ columns }, column) => columns.get(column) ?? [];
const isMoody = (rows) => rows.length % 3 === 2;

/** A command puts a row on top of some columns. `at` is its position among the commands, and 0 in a patch. */
export const board = defineMachine({
  name: "board",
  version: 1,
  init: () => ({ columns: new Table(), log: new Table() }),
  commands: {
    add: command(v.any(), (state, { id, to, isRefused }) => {
      if (isRefused) throw new MachineError("NO");
      const at = state.log.size + 1;
      state.log.set(at, { id, to });
      for (const column of to) state.columns.set(column, [{ at, id }, ...rowsOf(state, column)]);
      return at;
    }),
  },
  queries: {
    column: query(v.number(), rowsOf),
    // These run in a pass, in a group for each subject, and with errors.
    scanned: query(v.number(), ({ columns }, column) => new Map(columns).get(column) ?? []),
    own: query(v.number(), (state, column, ctx) => (ctx.subject === "ada" ? rowsOf(state, column) : [])),
    moody: query(v.number(), (state, column) => {
      if (isMoody(rowsOf(state, column))) throw new MachineError("MOODY");
      return rowsOf(state, column);
    }),
    log: query(v.undefined(), ({ log }) => [...log.values()]),
  },
});

export const newNotes = () => ({ pages: new Map(), faults: [], completed: 0 });

export const newTally = () => ({ looks: 0, patched: 0, refused: 0, unknown: 0, unknownDone: 0, losses: 0, syncs: 0 });

class Page {
  readonly guesses = [];
  readonly looks = [];
  readonly views;
  losses = 0;
  syncs = 0;
  #atLeast = 0;
  readonly #client;
  readonly #notes;

  constructor(client, notes) {
    this.#client = client;
    this.#notes = notes;
    client.onSession(({ type }) => {
      if (type !== "lost") return;
      this.losses++;
      for (const guess of this.guesses) if (guess.state === "unknown") guess.state = "over";
    });
    this.views = QUERIES.flatMap((name) =>
      COLUMNS.map((column) => {
        const store = client[name].store(column, name === "own" ? { subject: "ada" } : {});
        return { name, column, store, last: store.getSnapshot(), mounting: undefined };
      }),
    );
  }

  look(atLeast = 0) {
    this.#atLeast = Math.max(this.#atLeast, atLeast);
    const shown = [];
    for (const view of this.views) {
      const snapshot = view.store.getSnapshot();
      if (snapshot !== view.last) this.#checkChange(view, snapshot);
      view.last = snapshot;
      if (snapshot.isLive) shown.push({ name: view.name, column: view.column, rows: snapshot.value });
    }
    const guesses = this.guesses.filter(({ state }) => state !== "over");
    if (shown.length > 0) this.looks.push({ shown, guesses, atLeast: this.#atLeast, losses: this.losses });
  }

  #checkChange({ name, last, mounting }, { value, error, isLive }) {
    const fault = (text) => this.#notes.faults.push(`${name}: ${text}`);
    const isRefused = error?.code === "MOODY";
    if (error !== undefined && (isLive || (isRefused ? value !== undefined : error.code !== "Closed")))
      fault(`has ${error}`);
    if (!isRefused && value === undefined && last.value !== undefined) fault("has lost its value");
    if (last.value === undefined && value !== undefined && mounting === undefined) fault("has an old value again");
    if (value === undefined) return;
    if (new Set(value.map(({ id }) => id)).size < value.length) fault(`has a row twice: ${JSON.stringify(value)}`);
    const old = new Map((last.value ?? []).map((row) => [`${row.id} ${row.at}`, row]));
    if (value.some((row) => (old.get(`${row.id} ${row.at}`) ?? row) !== row)) fault("a row has lost its identity");
    if (value !== last.value && isDeepStrictEqual(value, last.value)) fault("the list has lost its identity");
  }

  mount(view) {
    if (view.mounting !== undefined) return;
    view.mounting = {};
    view.mounting.stop = view.store.subscribe(() => this.look());
  }

  unmount(view) {
    this.look();
    view.mounting?.stop();
    view.mounting = undefined;
  }

  async write(row, options) {
    const at = await this.#client.add(row, options);
    this.#notes.completed = Math.max(this.#notes.completed, at);
    return at;
  }

  async guess(row, options) {
    const guess = { ...row, losses: this.losses, state: "sent" };
    const optimistic = (update) => {
      this.guesses.push(guess);
      // Every third patch makes the mistake of changing its argument.
      const isInPlace = this.guesses.length % 3 === 0;
      const patch = (old) => {
        const rows = isInPlace ? old : [...old];
        rows.unshift({ at: 0, id: row.id });
        return rows;
      };
      for (const { column, store } of this.views) if (row.to.includes(column)) update(store, patch);
    };
    const sent = this.write(row, { ...options, optimistic });
    for (const { column, store } of this.views) {
      const { value } = store.getSnapshot();
      if (row.to.includes(column) && value !== undefined && value[0]?.id !== row.id)
        this.#notes.faults.push(`the patch of ${row.id} does not show at once`);
    }
    // Identity is kept from one value to the next, and a store without a listener would change unseen.
    this.look();
    try {
      this.look(await sent);
    } catch (error) {
      guess.failure = error.outcomeUnknown === true || error === options.signal?.reason ? "unknown" : "refused";
      guess.state = guess.failure === "refused" || error.code === "SessionExpired" ? "over" : "unknown";
      this.look();
    }
  }

  async sync(options) {
    const { completed } = this.#notes;
    const mountings = this.views.map(({ mounting }) => mounting);
    await this.views[0].store.sync(options);
    this.syncs++;
    this.look(completed);
    for (const [at, { name, mounting, last }] of this.views.entries())
      if (mounting !== undefined && mounting === mountings[at] && !last.isLive && last.error === undefined)
        this.#notes.faults.push(`${name} is not live after sync`);
  }

  /** After the reply to a later command and a `sync`, the client knows every earlier outcome. */
  async settle(row) {
    const unknown = this.guesses.filter(({ state }) => state === "unknown");
    await this.write(row);
    await this.sync();
    for (const guess of unknown) guess.state = "over";
    this.look();
  }
}

const STEPS = ["mount", "mount", "mount", "unmount", "guess", "guess", "guess", "guess", "write", "sync", "settle"];
const OUTAGES = ["Timeout", "SessionExpired", "Overloaded", "Closed"];

/** One round of one client. The first client only writes. */
export async function workload({ client, number, round, random, sleep, notes }) {
  const page = notes.pages.getOrInsertComputed(client, () => new Page(client, notes));
  const calls = [];
  const start = (call) => calls.push(call.catch((error) => OUTAGES.includes(error.code) || notes.faults.push(error)));
  for (let step = 0; step < 8; step++) {
    const row = { id: `${number}.${round}.${step}`, to: random.shuffle(COLUMNS).slice(0, random.integer(0, 2)) };
    const kind = number === 1 ? "write" : random.pick(STEPS);
    const timeoutMs = random.pick([1, 5, 50, 10_000, 60_000]);
    if (kind === "mount") page.mount(random.pick(page.views));
    if (kind === "unmount") {
      const share = random.pick([0.25, 0.25, 1]);
      for (const view of page.views) if (random.chance(share)) page.unmount(view);
    }
    if (kind === "write") start(page.write(row));
    if (kind === "sync") start(page.sync({ timeoutMs }));
    if (kind === "settle") start(page.settle(row));
    if (kind === "guess") {
      const controller = random.chance(0.1) ? new AbortController() : undefined;
      const options = controller === undefined ? { timeoutMs } : { signal: controller.signal };
      start(page.guess({ ...row, isRefused: random.chance(0.1) }, options));
      if (controller !== undefined) start(sleep(random.pick([0, 2])).then(() => controller.abort()));
    }
    if (random.chance(0.6)) await sleep(random.pick([0, 1, 3, 20]));
  }
  await Promise.all(calls);
}

/** The reference: a column after the first `at` entries of the log. */
function columnAt(log, at, column) {
  const rows = [];
  for (let index = at - 1; index >= 0; index--)
    if (log[index].to.includes(column)) rows.push({ at: index + 1, id: log[index].id });
  return rows;
}

export function checkLaws(log, notes, tally) {
  if (notes.faults.length > 0) assert.unreachable(notes.faults.slice(0, 5).join("; "));
  const positions = new Map(log.map(({ id }, index) => [id, index + 1]));
  for (const page of notes.pages.values()) {
    let at = 0;
    for (const { shown, guesses, atLeast, losses } of page.looks) {
      const fits = ({ name, column, rows }) => {
        const patches = guesses.filter(({ id, to, losses: before }) => {
          if (!to.includes(column) || positions.get(id) <= at) return false;
          // The patch of a command that never runs goes when the client learns that, or loses its session.
          return (positions.has(id) && before === losses) || rows.some((row) => row.id === id);
        });
        const result = columnAt(log, at, column);
        const wanted = [...patches.map(({ id }) => ({ at: 0, id })).toReversed(), ...result];
        return !(name === "moody" && isMoody(result)) && JSON.stringify(rows) === JSON.stringify(wanted);
      };
      const from = at;
      at = Math.max(at, atLeast, ...shown.map(({ rows }) => rows.find((row) => row.at > 0)?.at ?? 0));
      while (at <= log.length && !shown.every(fits)) at++;
      if (at > log.length)
        assert.unreachable(`no prefix from ${from} and ${atLeast} on gives ${JSON.stringify(shown)}`);
      tally.looks++;
      if (shown.some(({ rows }) => rows[0]?.at === 0)) tally.patched++;
    }
    tally.losses += page.losses;
    tally.syncs += page.syncs;
    for (const { id, failure } of page.guesses) {
      if (failure !== undefined) tally[failure]++;
      if (failure === "unknown" && positions.has(id)) tally.unknownDone++;
    }
  }
}
