/**
 * A machine with a table, whose handlers and migrations take simulated time.
 * @module
 */
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../../../src/kernel/machine/definitions/definition.ts";
import { Table } from "../../../../src/kernel/machine/tables/table.ts";

const call = v.object({ key: v.string(), ms: v.optional(v.number(), 0), note: v.optional(v.string(), "") });

export function shopOf(version: number, block: (ms: number) => void, migrateMs: number): AnyMachine {
  const migrate = <State>(state: State) => {
    block(migrateMs);
    return state;
  };
  return defineMachine({
    name: "shop",
    version,
    ...((version > 1 ? { previous: shopOf(version - 1, block, migrateMs), migrate } : {}) as object),
    init: () => ({ rows: new Table<string, { count: number; note: string }>() }),
    commands: {
      add: command(call, ({ rows }, { key, ms, note }) => {
        block(ms);
        const count = (rows.get(key)?.count ?? 0) + 1;
        rows.set(key, { count, note });
        return count;
      }),
    },
    queries: {
      count: query(call, ({ rows }, { key, ms }) => {
        block(ms);
        return rows.get(key)?.count ?? 0;
      }),
    },
  });
}
