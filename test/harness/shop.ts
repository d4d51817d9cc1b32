// A machine with tables to look at. Its texts would harm a terminal or a page that did not escape them.
import * as v from "valibot";
import { command, defineMachine, Table } from "../../mod.ts";

export const MARKUP = "<img src=x onerror=alert(1)>\u001b[2J\u009b\u202e";

export const shop = defineMachine({
  name: "shop",
  version: 1,
  init: () => ({
    orders: new Table(Array.from({ length: 250 }, (_, id) => [id, { buyer: `buyer ${id}`, at: new Date(id) }])),
    notes: new Table<string, unknown>([
      ["7", "x".repeat(300_000)],
      [MARKUP, { text: MARKUP }],
    ]),
  }),
  commands: { glance: command(v.undefined(), () => Date.now()) },
});
