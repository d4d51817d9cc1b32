/**
 * Builds the parts of an SQL `UPDATE` that changes nothing when the writer's fencing token is stale. Values are passed
 * only as parameters.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import {
  checkOption,
  checkWhole,
  invalidOption,
  refuseUnknown,
  shownValue,
} from "../../../kernel/protocol/option-checks.ts";
import { withJson } from "../client/inspect.ts";
import { type FenceHolder, readHolder } from "./fence.ts";

/**
 * The placeholder syntax: `$3` (PostgreSQL), `?3` (SQLite), `?` (MySQL, SQLite, and Knex on any database), `@fence`
 * (SQL Server, SQLite), `:fence` (Oracle, SQLite) or `$fence` (SQLite).
 */
export type PlaceholderStyle = "$1" | "?1" | "?" | "@name" | ":name" | "$name";

/** Options of `fenceSql`. */
export interface FenceSqlOptions {
  /** The placeholder syntax. Default `$1`. */
  readonly style?: PlaceholderStyle;
  /** For `$1` and `?1`: the number of the token's parameter. Your own parameters come before it. Default 1. */
  readonly at?: number;
  /** For `@name`, `:name` and `$name`: the name of the token's parameter. Default `fence`. */
  readonly parameter?: string;
  /** The 64-bit integer column that stores the highest exclusive token. It starts as NULL or 0. Default `fence`. */
  readonly column?: string;
  /** The column that stores the highest shared token. Needed only if shared holders write. Default: none. */
  readonly sharedColumn?: string;
}

/** The parts of one `UPDATE`. `Value` is the type of the parameter values, chosen by the option `bind`. */
export interface SqlFence<Value extends bigint | string = bigint> {
  /** For the SET clause: stores the token. */
  readonly set: string;
  /** For the WHERE clause: false once a higher token has been stored. */
  readonly where: string;
  /** The token, for callers that arrange the parameters themselves. */
  readonly token: bigint;
  /** The parameters of `set`, in order. With numbered or named placeholders, one value serves both clauses. */
  readonly setValues: readonly Value[];
  /** The additional parameters of `where`, in order. */
  readonly whereValues: readonly Value[];
  /** The parameters by name, for drivers that take an object. Empty unless the style has names. */
  readonly named: Readonly<Record<string, Value>>;
  /** Like `named`, with the prefix in the key (`$fence`), as `sqlite3` and sql.js require. */
  readonly prefixed: Readonly<Record<string, Value>>;
  /**
   * Checks the number of rows that the `UPDATE` matched; `null` counts as 0. On MySQL pass `affectedRows` and enable
   * the `FOUND_ROWS` flag. mysql2 enables it by default; Sequelize and Bun do not.
   * @throws {ViewstampError} `Fenced` if no row matched, because the token is stale or the row does not exist;
   * `InvalidInput` if the argument is not a row count
   */
  check(changed: number | bigint | null): void;
}

const STYLES: readonly string[] = ["$1", "?1", "?", "@name", ":name", "$name"];

/**
 * A token that arrives as text must be cast: SQLite orders all text after all numbers, and MySQL would compare doubles.
 * Each type holds 64-bit integers exactly in every database that is used with the style.
 */
const INTEGERS: Readonly<Record<PlaceholderStyle, string>> = {
  // Sequelize uses `$1` and `$name` for all databases.
  $1: "DECIMAL(19)",
  "?1": "INTEGER",
  // Knex uses this placeholder for all databases.
  "?": "DECIMAL(19)",
  "@name": "BIGINT",
  ":name": "DECIMAL(19)",
  $name: "DECIMAL(19)",
};

/**
 * Protects a database row with a fencing token. One statement compares the token, writes the data and stores the token,
 * so the check is atomic. The SQL text contains no values.
 *
 * Tokens exceed 2^53 after a restore, so never convert one to a `number`.
 *
 * @example
 * ```ts
 * const fenced = fenceSql(lock, { at: 3 });
 * const { rowCount } = await db.query(
 *   `UPDATE invoice SET total = $1, ${fenced.set} WHERE id = $2 AND ${fenced.where}`,
 *   [total, id, ...fenced.setValues],
 * );
 * fenced.check(rowCount);
 *
 * // With "?", pass the parameters in the order of the text.
 * const plain = fenceSql(lock, { style: "?" });
 * const [{ affectedRows }] = await db.execute(
 *   `UPDATE invoice SET total = ?, ${plain.set} WHERE id = ? AND ${plain.where}`,
 *   [total, ...plain.setValues, id, ...plain.whereValues],
 * );
 * plain.check(affectedRows);
 * ```
 *
 * @throws {ViewstampError} `InvalidInput` for an invalid token; `InvalidOptions` for an invalid option, or for a shared
 * holder without `sharedColumn`
 */
export function fenceSql(
  holder: FenceHolder | bigint,
  options: FenceSqlOptions & { readonly bind: "string" },
): SqlFence<string>;
/**
 * The default, `bind: "bigint"`, gives the parameter values as bigints. Use `bind: "string"` for a driver that cannot
 * bind a bigint: `sqlite3` binds it as NULL, so every write would be refused.
 */
export function fenceSql(
  holder: FenceHolder | bigint,
  options?: FenceSqlOptions & { readonly bind?: "bigint" },
): SqlFence;
export function fenceSql(
  holder: FenceHolder | bigint,
  options: FenceSqlOptions & { readonly bind?: "bigint" | "string" } = {},
): SqlFence<bigint | string> {
  const { token, mode } = readHolder(holder);
  refuseUnknown(options, ["style", "at", "parameter", "column", "sharedColumn", "bind"], "fenceSql");
  const { style = "$1", at = 1, parameter = "fence", column = "fence", sharedColumn, bind = "bigint" } = options;
  checkOption(bind === "bigint" || bind === "string", "bind", '"bigint" or "string"', bind);
  const value = bind === "string" ? String(token) : token;
  const marker = placeholder(style, at, parameter);
  const own = readColumn(column, "column");
  const beside = sharedColumn === undefined ? undefined : readColumn(sharedColumn, "sharedColumn");
  if (mode === "shared" && beside === undefined) {
    throw invalidOption(
      "sharedColumn",
      "a shared lock needs the option sharedColumn, because tokens of shared holders are stored in a separate column",
    );
  }
  const exact = `CAST(${marker} AS ${INTEGERS[style]})`;
  const not = (greatest: string): string => `COALESCE(${greatest}, 0) <= ${exact}`;
  const raised = `${assigned(beside ?? "")} = CASE WHEN COALESCE(${beside}, 0) > ${exact} THEN ${beside} ELSE ${marker} END`;
  const set = mode === "shared" ? raised : `${assigned(own)} = ${marker}`;
  const where = mode === "shared" || beside === undefined ? not(own) : `(${not(own)} AND ${not(beside)})`;
  const isNamed = style.endsWith("name");
  const times = (text: string): (bigint | string)[] =>
    Array.from({ length: text.split(marker).length - 1 }, () => value);
  return withJson({
    set,
    where,
    token,
    setValues: style === "?" ? times(set) : [value],
    whereValues: style === "?" ? times(where) : [],
    named: isNamed ? { [parameter]: value } : {},
    prefixed: isNamed ? { [marker]: value } : {},
    check: (changed: number | bigint | null): void => {
      const count = Number(changed);
      if (count === 0) throw unchangedError(token, bind === "bigint" && style !== "$1");
      // A driver that does not know the count may give -1 or `undefined`. Neither shows that the row was written.
      if (!(count > 0)) throw notCountedError(changed);
    },
  });
}

function placeholder(style: string, at: number, parameter: string): string {
  checkOption(STYLES.includes(style), "style", `one of ${STYLES.join(" ")}`, style);
  if (style === "?") return "?";
  const sign = style[0]!;
  if (!style.endsWith("name")) return `${sign}${checkWhole("at", at, 1, 65_535)}`;
  const isPlain = typeof parameter === "string" && /^[A-Za-z_]\w{0,62}$/.test(parameter);
  checkOption(isPlain, "parameter", "a plain identifier", parameter);
  return `${sign}${parameter}`;
}

/** A column becomes part of the SQL text, so it must be a plain identifier, optionally with its table. */
function readColumn(column: unknown, option: string): string {
  const isPlain = typeof column === "string" && /^[A-Za-z_]\w{0,62}(\.[A-Za-z_]\w{0,62})?$/.test(column);
  checkOption(isPlain, option, "a plain identifier such as fence or invoice.fence", column);
  return column;
}

/** Strips the table name, which most databases refuse on the left side of an assignment. */
function assigned(column: string): string {
  return column.slice(column.indexOf(".") + 1);
}

function unchangedError(token: bigint, mayBeSqlite3: boolean): ViewstampError {
  const hint = mayBeSqlite3 ? ' (with the sqlite3 driver, pass bind: "string" to fenceSql)' : "";
  const why = `no row was updated: the row has a token newer than ${token}, or does not exist${hint}`;
  return new ViewstampError("Fenced", why, { data: withJson({ token }) });
}

function notCountedError(changed: unknown): ViewstampError {
  return new ViewstampError(
    "InvalidInput",
    `check() needs the number of rows that the UPDATE matched, not ${shownValue(changed)}`,
  );
}
