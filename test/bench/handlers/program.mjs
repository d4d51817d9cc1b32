// One side of main.ts. It fills its state, and then makes a turn of calls for each message.
import { pathToFileURL } from "node:url";
import * as v from "valibot";

const IN_FLIGHT = 64;
/** Enough that the warm-up ends the compiler's work, and that each turn has its share of garbage collections. */
const CALLS_PER_TURN = { command: 6400, query: 32_000 };
const BATCH = 500;

const [library, data, kind, sizeText] = process.argv.slice(2);
const { command, defineMachine, open, query, Table } = await import(pathToFileURL(library).href);
const size = Number(sizeText);
const idOf = (n) => `acct-${n}`;

const get = (accounts, id) => (kind === "object" ? accounts[id] : accounts.get(id));
const set = (accounts, id, row) => void (kind === "object" ? (accounts[id] = row) : accounts.set(id, row));
const bank = defineMachine({
  name: "bank",
  version: 1,
  init: () => ({ accounts: kind === "table" ? new Table() : kind === "object" ? {} : new Map() }),
  commands: {
    create: command(v.number(), ({ accounts }, from) => {
      for (let n = from; n < Math.min(size, from + BATCH); n++) set(accounts, idOf(n), { plan: "pro", cents: 0 });
    }),
    credit: command(v.string(), ({ accounts }, id) => {
      const account = get(accounts, id);
      if (kind === "table") accounts.set(id, { ...account, cents: account.cents + 1 });
      else account.cents++;
    }),
  },
  queries: { account: query(v.string(), ({ accounts }, id) => get(accounts, id)) },
});

const { kv, machines } = await open({ data, machines: [bank], observer() {} });
for (let from = 0; from < size; from += BATCH) await machines.bank.create(from);
const calls =
  kind === "kv"
    ? { command: (key) => kv.put({ key, value: "value" }), query: (key) => kv.get(key) }
    : { command: (id) => machines.bank.credit(id), query: (id) => machines.bank.account(id) };

process.on("disconnect", () => process.exit());
process.on("message", async (call) => {
  const [began, cpuBefore] = [performance.now(), process.cpuUsage()];
  const count = CALLS_PER_TURN[call];
  let left = count;
  const loop = async () => {
    while (left-- > 0) await calls[call](idOf(Math.floor(Math.random() * size)));
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop));
  const { user, system } = process.cpuUsage(cpuBefore);
  const perSecond = (1000 * count) / (performance.now() - began);
  process.send({ perSecond, cpuMicros: (user + system) / count });
});
process.send({});
