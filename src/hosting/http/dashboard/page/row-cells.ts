/**
 * Divides a table's rows into columns. Each field of a row is in exactly one cell: that of its column, or the rest.
 * @module
 */
import type { RowText } from "../../../../kernel/client/admin/tables.ts";

const MAX_COLUMNS = 6;
/** Leaves out tags such as `$map`, and names that a heading cannot show faithfully. */
const HEADING = /^[\p{L}\p{N}_-]{1,40}$/u;
const TAGGED_SCALAR = /^\{"\$(?:date|bigint|number)":"([^"]*)"\}$/;

export interface RowCells extends RowText {
  readonly cells: ReadonlyMap<string, string>;
  /** The JSON of the fields without a column, or of the whole row if it has no cell. */
  readonly rest: string | undefined;
}

export function inColumns(page: readonly RowText[]): { names: string[]; rows: RowCells[] } {
  const fields = page.map(({ row }) => (row?.startsWith("{") ? Object.entries(JSON.parse(row)) : []));
  const allNames = new Set(fields.flat().map(([name]) => name));
  const names = [...allNames].filter((name) => HEADING.test(name)).slice(0, MAX_COLUMNS);
  const rows = page.map((row, at) => {
    const shown = fields[at]!.filter(([name]) => names.includes(name));
    const others = fields[at]!.filter(([name]) => !names.includes(name));
    const cells = new Map(shown.map(([name, value]) => [name, JSON.stringify(value).replace(TAGGED_SCALAR, "$1")]));
    const rest = others.length === 0 ? undefined : JSON.stringify(Object.fromEntries(others));
    return { ...row, cells, rest: cells.size === 0 ? row.row : rest };
  });
  return { names, rows };
}

/** A column of texts up to this length shows them whole. A date has 24 characters. */
const SHORT_LENGTH = 26;
/** The rest of the narrowest table is for the size and the long texts. */
const MAX_FITTED_REM = 48;
const CHARACTER_REM = 0.47;
const PADDING_REM = 1.75;

/** The CSS width of each column of short texts, while there is space. `lengths` are those of their longest texts. */
export function fittedWidths(lengths: readonly number[]): (string | undefined)[] {
  let fittedRem = 0;
  return lengths.map((length) => {
    const rem = PADDING_REM + CHARACTER_REM * length;
    if (length > SHORT_LENGTH || fittedRem + rem > MAX_FITTED_REM) return undefined;
    fittedRem += rem;
    return `${rem}rem`;
  });
}
