/**
 * Rows as text in columns.
 * @module
 */
import { printable } from "../../kernel/util/printable.ts";

/** Two spaces between columns, none at the ends of lines. Cells must not contain colours. */
export function columns(cells: readonly (readonly string[])[], indent = ""): string[] {
  // A cell is as wide as its escaped form.
  const rows = cells.map((row) => row.map((cell) => printable(cell)));
  const widths: number[] = [];
  for (const row of rows) {
    row.forEach((cell, index) => {
      widths[index] = Math.max(widths[index] ?? 0, cell.length);
    });
  }
  return rows.map(
    (row) =>
      indent +
      row
        .map((cell, index) => cell.padEnd(widths[index]!))
        .join("  ")
        .trimEnd(),
  );
}
