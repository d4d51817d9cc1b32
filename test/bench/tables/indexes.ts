// Prints the CPU seconds that one replica takes to build two indexes, to restore them with their rows, and to write.
//
//   node test/bench/tables/indexes.ts [ROWS]
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { deserialize, serialize } from "node:v8";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { drain, hostAt } from "../../kernel/machine/support.ts";

const ROWS = Number(process.argv[2] ?? 1_000_000);
const BATCH = 1000;

const idOf = (n: number) => `acct-${String(n).padStart(9, "0")}`;
const scattered = (n: number) => (Math.imul(n, 0x9e3779b1) >>> 0) % ROWS;
const first = defineMachine({
  name: "bank",
  version: 1,
  init: () => ({ accounts: new Table() }),
  commands: {
    create: command(v.number(), ({ accounts }, from) => {
      for (let n = from; n < from + BATCH; n++)
        accounts.set(idOf(n), { owner: `user${scattered(n)}@example.com`, cents: scattered(n + 1), plan: "pro" });
    }),
    pay: command(v.number(), ({ accounts }, n) => {
      const account = accounts.get(idOf(n));
      accounts.set(idOf(n), { ...account, cents: account.cents + 1 });
    }),
  },
});
const indexes = { accounts: { byOwner: ({ owner }) => [owner], byCents: ({ plan, cents }) => [plan, cents] } };
const bank = defineMachine({ ...first, version: 2, previous: first, indexes });

function timed<Result>(title: string, work: () => Result): Result {
  const before = process.cpuUsage();
  const result = work();
  const { user, system } = process.cpuUsage(before);
  console.log(`${title}: ${((user + system) / 1e6).toFixed(2)} s`);
  return result;
}

function snapshotAfterUpgrade(): Uint8Array[] {
  const host = hostAt(bank);
  const to = host.machine.versions;
  host.machine.begin(to.map((one) => (one.name === "bank" ? { ...one, version: 1 } : one)));
  for (let from = 0; from < ROWS; from += BATCH) host.value("bank", "create", from);
  timed("build", () => drain(host.machine.dryRunMigration()));
  if (!host.machine.upgrade(to, host.context())) throw host.faults[0].error;
  return drain(host.machine.snapshot());
}

if (process.argv[3] === "restore") {
  const chunks = deserialize(readFileSync(0)).map((chunk) => new Uint8Array(chunk));
  const host = timed("restore", () => hostAt(bank).restore(chunks));
  timed("50,000 writes", () => {
    for (let n = 0; n < 50_000; n++) host.value("bank", "pay", scattered(n));
  });
} else {
  // A new process has no garbage of the build to collect.
  execFileSync(process.execPath, [...process.execArgv, import.meta.filename, `${ROWS}`, "restore"], {
    input: serialize(snapshotAfterUpgrade()),
    stdio: ["pipe", "inherit", "inherit"],
  });
}
