// Each row takes 80 kB of heap, but the snapshot has only their number, so that a large state is cheap to store.
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";

const rowsOf = (length) => Array.from({ length }, () => new Array(10_000).fill(0.5));

export const swelling = defineMachine({
  name: "swelling",
  version: 1,
  init: () => ({ rows: [] }),
  commands: { grow: command(v.number(), ({ rows }, count) => rows.push(...rowsOf(count))) },
  snapshot: ({ rows }) => [rows.length].values(),
  restore() {
    const rows = [];
    return { chunk: (count) => void rows.push(...rowsOf(count)), finish: () => ({ rows }) };
  },
});
