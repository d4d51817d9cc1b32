// Generates the successive files of one machine. Each has some edits more than the one before.
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../../../src/kernel/machine/definitions/definition.ts";
import { Table } from "../../../../src/kernel/machine/tables/table.ts";
import { MachineError } from "../../../../src/kernel/protocol/errors.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";

export const EDITS = [
  ...["reply", "row", "tick", "sessionEnded", "field", "table", "index"],
  ...["command", "query", "input field", "input value", "allow"],
];

// biome-ignore lint/suspicious/noExplicitAny: the fields differ from build to build
type Shop = any;

export interface Build {
  readonly version: number;
  readonly hasTables: boolean;
  /** Whether the first version has `allow` already, so that the edit changes it. */
  readonly beganWithAllow: boolean;
  /** By edit, the version that has made it. */
  readonly edits: Readonly<Record<string, number>>;
  /** Whether each edit keeps the old behaviour while an older version runs. */
  readonly branches: boolean;
  /** The file lacks a stored table, so the cluster never switches to it. */
  readonly dropsTable: boolean;
  /** The file has a new field inside a stored object, so no node starts with it. */
  readonly nestsField: boolean;
}

/** What a node says if it refuses to start with this build. A dropped table beside a new one looks like a rename. */
export function refusalOf({ edits, dropsTable, nestsField }: Build): RegExp | undefined {
  if (nestsField) return /has the field "stats.returns", which the stored state lacks/;
  return dropsTable && "table" in edits ? /new table "audit", and lacks the stored table "archive"/ : undefined;
}

export function generateBuilds(random: Random, branches: boolean): Build[] {
  const base = { hasTables: random.chance(0.75), beganWithAllow: random.chance(0.3), branches };
  const builds: Build[] = [{ ...base, version: 1, edits: {}, dropsTable: false, nestsField: false }];
  const misfits = random.fork("misfits");
  const left = random.shuffle(EDITS.filter((edit) => base.hasTables || (edit !== "table" && edit !== "index")));
  for (let count = random.pick([1, 1, 2]); count > 0; count--) {
    const before = builds.at(-1);
    const version = before.version + random.pick([1, 1, 3]);
    const made = left.splice(0, random.pick([1, 1, 2, 5])).map((edit) => [edit, version]);
    const edits = { ...before.edits, ...Object.fromEntries(made) };
    const dropsTable =
      count === 1 && base.hasTables && (random.chance(0.1) || ("table" in edits && misfits.chance(0.3)));
    const nestsField = count === 1 && !dropsTable && misfits.chance(0.08);
    builds.push({ ...base, version, edits, dropsTable, nestsField });
  }
  return builds;
}

/** Every handler adds rows that nothing changes later, so whatever a client has once seen must stay. */
export function machineOf(build: Build): AnyMachine {
  const { version, hasTables, beganWithAllow, edits, branches, dropsTable, nestsField } = build;
  const has = (edit: string) => edit in edits;
  const on = (edit: string, ctx) => has(edit) && (!branches || ctx.version >= edits[edit]);
  const map = () => (hasTables ? new Table() : new Map());
  const allow = (rule) => (beganWithAllow || has("allow") ? { allow: rule } : {});
  const isForServer = has("allow") && !branches;
  const byPrice = (row) => [row.price ?? 0];
  const nextTicket = (state, ctx) => (on("field", ctx) ? { ticket: ++state.tickets.last } : {});
  const order = v.object({
    id: v.string(),
    size: v.picklist(has("input value") ? ["small", "large"] : ["small"]),
    extras: v.array(v.object({ name: v.string(), ...(has("input field") && { note: v.optional(v.string()) }) })),
  });
  return defineMachine({
    name: "shop",
    version,
    ...(version > 1 && { since: 1, checks: { partial: ["stock"] } }),
    init: () => ({
      rows: map(),
      holds: map(),
      stock: { sample: 1 },
      stats: { orders: 0, ...(nestsField && { returns: 0 }) },
      ...(!dropsTable && { archive: hasTables ? new Table([["old", 1]]) : new Map([["old", 1]]) }),
      ...(has("field") && { tickets: { last: 100 } }),
      ...(has("table") && { audit: new Table() }),
    }),
    ...(has("index") && { indexes: { rows: { byPrice } } }),
    commands: {
      order: command(
        order,
        (state: Shop, { id, size, extras }, ctx) => {
          const price = on("reply", ctx) ? 12 : 10;
          state.rows.set(id, {
            ...{ price, size, extras, by: ctx.subject },
            ...nextTicket(state, ctx),
            ...(on("row", ctx) && { isEdited: true }),
            ...(on("allow", ctx) && { isGuarded: true }),
            ...(on("index", ctx) && { rank: state.rows.by(byPrice, [price]).toArray().length }),
            ...(on("table", ctx) && { audited: state.audit.set(id, price).size }),
          });
          state.holds.set(id, ctx.now + 300);
          state.stats.orders++;
          if (nestsField) state.stats.returns++;
          delete state.stock.sample;
          return { id, price };
        },
        allow(has("allow") ? (_state, _input, ctx) => !on("allow", ctx) || ctx.subject !== "eve" : "user"),
      ),
      // The edit moves the handler's own check into `allow`.
      settle: command(
        v.string(),
        ({ rows }: Shop, id, ctx) => {
          if (!isForServer && ctx.subject !== undefined) throw new MachineError("NOT_FOR_USERS");
          rows.set(id, { settledBy: ctx.subject ?? "the server" });
          return { id };
        },
        allow(isForServer ? "server" : "anyone"),
      ),
      ...(has("command") && {
        gift: command(v.string(), ({ rows }: Shop, id) => rows.set(id, { isGift: true }) && { id }, allow("anyone")),
      }),
    },
    queries: {
      rows: query(v.undefined(), ({ rows }: Shop) => [...rows], allow("anyone")),
      row: query(v.string(), ({ rows }: Shop, id) => rows.get(id), allow("anyone")),
      objects: query(v.undefined(), ({ stock, stats }: Shop) => ({ ...stock, ...stats }), allow("anyone")),
      echo: query(order, (_state, input) => input, allow("anyone")),
      archived: query(v.undefined(), ({ archive }: Shop) => archive.size, allow("anyone")),
      ...(has("query") && { count: query(v.undefined(), ({ rows }: Shop) => rows.size, allow("anyone")) }),
    },
    // A hook without `ctx` cannot branch, and must be able to read a new table.
    deadline: (state: Shop) =>
      has("table") && state.audit.has("never") ? undefined : Math.min(...state.holds.values()),
    tick(state: Shop, ctx) {
      for (const [id, due] of [...state.holds]) {
        if (due > ctx.now) continue;
        state.holds.delete(id);
        state.rows.set(`due ${id}`, { fee: on("tick", ctx) ? 2 : 1, ...nextTicket(state, ctx) });
      }
    },
    sessionEnded(state: Shop, session, ctx) {
      state.rows.set(`left ${session}`, { fee: on("sessionEnded", ctx) ? 2 : 1, ...nextTicket(state, ctx) });
    },
  } as never);
}
