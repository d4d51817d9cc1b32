// A program with a machine whose price stands for an edit. It answers its parent's messages, and handles only SIGTERM.
import { pathToFileURL } from "node:url";
import * as v from "valibot";

const { entry, cents, showsPrice, ...options } = JSON.parse(process.argv[2]);
const { command, defineMachine, open, query, Table } = await import(pathToFileURL(entry).href);
const shop = defineMachine({
  name: "shop",
  version: 1,
  init: () => ({ rows: new Table() }),
  commands: { book: command(v.number(), ({ rows }, seat) => rows.set(seat, cents) && (showsPrice ? cents : 0)) },
  queries: { prices: query(v.undefined(), ({ rows }) => [...rows.values()]) },
});
const observer = ({ event, text }) => event === "warning" && process.send({ warning: text });
process.on("disconnect", () => process.exit());
try {
  const app = await open({ ...options, machines: [shop], observer, onTrouble() {} });
  const calls = {
    book: (seat) => app.machines.shop.book(seat),
    prices: () => app.machines.shop.prices(),
    status: () => app.node.status(),
    fill: () =>
      Promise.all(Array.from({ length: 50 }, (_, n) => app.kv.put({ key: `${n}`, value: new Uint8Array(100_000) }))),
  };
  process.once("SIGTERM", () => app.close({ graceMs: 0 }).then(() => process.exit()));
  process.on("message", async ([name, input]) => process.send({ answer: await calls[name](input) }));
  process.send({ answer: "open" });
} catch (error) {
  process.send({ answer: error.code, text: error.message });
}
