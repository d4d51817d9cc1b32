/**
 * `viewstamp tables [MACHINE.TABLE]`: lists the tables of users' machines, or the rows of one.
 * @module
 */

import { type Ask, listTables, readRows } from "../../kernel/client/admin/tables.ts";
import { startCore } from "../../kernel/client/core.ts";
import type { TableInfo } from "../../kernel/machine/tables/listing.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { CLIENT_SERVICES } from "../../services/app/services.ts";
import type { Arguments } from "../arguments.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { columns } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";

const DEFAULT_LIMIT = 100;

export const tables: Command = {
  name: "tables",
  summary: "List the tables of your machines, or print the rows of one",
  positionals: ["[MACHINE.TABLE]"],
  options: clientOptions({
    from: { type: "string", value: "KEY", help: `start at this key, such as ada, 7 or '["ada", 7]'` },
    limit: { type: "string", value: "N", help: `print at most N rows (default ${DEFAULT_LIMIT})` },
    "timeout-ms": timeoutOption,
    local: { type: "boolean", help: "read from any replica; the result may be out of date" },
    json: { type: "boolean", help: "print one JSON object per line" },
  }),
  details: [
    "This needs the admin right, because it bypasses the machine's queries. Rows are read in pages, so a long list " +
      "is not a snapshot of one moment. The exit code is 5 if the table does not exist.",
    "A row larger than --max-body-bytes of the nodes is shown with its size only.",
    "An index is listed as MACHINE.TABLE.INDEX. It shows its table's rows in its own order, under keys of the form " +
      `[parts, key]. For an index, --from takes such a key, or only parts: ada, or '["ada", 7]'.`,
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [name] = args.positionals;
  if (name === undefined && (args.has("from") || args.has("limit")))
    throw new UsageError("--from and --limit need a table: viewstamp tables MACHINE.TABLE");
  const limit = args.integer("limit", DEFAULT_LIMIT, 1, Number.MAX_SAFE_INTEGER);
  const core = startCore({
    services: CLIENT_SERVICES,
    ...accessOf(args),
    environment: systemEnvironment,
    machines: [],
    timeoutMs: timeoutOf(args),
  });
  const ask: Ask = (...call) => core.ask(...call, args.has("local") ? { consistency: "local" } : {});
  try {
    const all = await listTables(ask);
    const table = all.find((one) => nameOf(one) === name);
    if (name === undefined) printTables(all, args, terminal);
    else if (table !== undefined) await printRows(ask, table, limit, args, terminal);
    else {
      terminal.message(`viewstamp: there is no table ${name}; the cluster has ${all.map(nameOf).join(", ") || "none"}`);
      return exitCode.notFound;
    }
    return exitCode.ok;
  } finally {
    await core.close();
  }
}

function nameOf({ machine, table }: TableInfo): string {
  return `${machine}.${table}`;
}

function printTables(all: readonly TableInfo[], args: Arguments, terminal: Terminal): void {
  if (all.length === 0) return terminal.message("viewstamp: no machine has a table");
  const lines = args.has("json")
    ? all.map((one) => JSON.stringify(one, ["machine", "table", "rows", "bytes"]))
    : columns([["TABLE", "ROWS", "BYTES"], ...all.map((one) => [nameOf(one), `${one.rows}`, `${one.bytes}`])]);
  for (const line of lines) terminal.data(line);
}

async function printRows(
  ask: Ask,
  table: TableInfo,
  limit: number,
  args: Arguments,
  terminal: Terminal,
): Promise<void> {
  let after: string | undefined;
  let printed = 0;
  do {
    const page = await readRows(ask, table, { from: args.text("from", ""), after });
    for (const { key, bytes, row } of page.rows) {
      if (printed++ === limit)
        return terminal.message(`viewstamp: more rows follow; raise --limit, or give --from the key ${key}`);
      if (args.has("json")) terminal.data(`{"key":${key},"bytes":${bytes}${row === undefined ? "" : `,"row":${row}`}}`);
      else terminal.data(`${key}  ${row ?? `(${bytes} bytes, too large to show)`}`);
    }
    after = page.next;
  } while (after !== undefined);
}
