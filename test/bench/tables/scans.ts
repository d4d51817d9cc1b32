// Times scans, writes with an index, and the build of an index, on one replica's machine without a network or a disk.
// The figures are CPU time, which includes that of the garbage collector's threads.
//
//   node test/bench/tables/scans.ts [ROWS...]
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { drain, hostAt } from "../../kernel/machine/support.ts";

const CALLS = 10_000;
const PAGE = 20;
const BATCH = 1000;

const bySeller = (lot) => [lot.seller, lot.closesAt];
const scattered = (n: number, limit: number) => (Math.imul(n, 0x9e3779b1) >>> 0) % limit;
const count = (scan) => scan.reduce((sum) => sum + 1, 0);

function cpuUs(work: () => unknown): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

function figuresFor(rows: number): Record<string, number> {
  const groups = rows / PAGE;
  const keyOf = (n: number) => [Math.floor(n / PAGE), n % PAGE];
  const change = (how) => command(v.number(), ({ lots }, n) => void lots.set(keyOf(n), how(lots.get(keyOf(n)))));
  const v1 = defineMachine({
    name: "m",
    version: 1,
    init: () => ({ lots: new Table() }),
    commands: {
      fill: command(v.number(), ({ lots }, from) => {
        for (let n = from; n < from + BATCH; n++)
          lots.set(keyOf(n), { seller: `user${scattered(n, groups)}`, closesAt: 1.8e12 + n, cents: 100 });
      }),
      bid: change((lot) => ({ ...lot, cents: lot.cents + 1 })),
      extend: change((lot) => ({ ...lot, closesAt: lot.closesAt + 1 })),
    },
    queries: {
      get: query(v.number(), ({ lots }, n) => lots.get(keyOf(n)).cents),
      entries: query(v.number(), ({ lots }, n) => count(lots.entries([n % groups]).take(PAGE))),
      prefix: query(v.number(), ({ lots }, n) => count(lots.prefix([n % groups]))),
      reverse: query(v.number(), ({ lots }, n) => count(lots.prefix([n % groups], { reverse: true }))),
      between: query(v.number(), ({ lots }, n) => count(lots.between([n % groups, 0], [n % groups, PAGE]))),
      by: query(v.number(), ({ lots }, n) => count(lots.by(bySeller, [`user${n % groups}`]))),
      first: query(v.number(), ({ lots }) => lots.by(bySeller).next().value[1].closesAt),
      all: query(v.undefined(), ({ lots }) => count(lots.entries())),
    },
  });
  const v2 = defineMachine({ ...v1, version: 2, previous: v1, indexes: { lots: { bySeller } } });
  const host = hostAt(v2);
  const { machine } = host;
  const newest = machine.versions;
  machine.begin(newest.map((one) => (one.name === "m" ? { ...one, version: 1 } : one)));
  for (let from = 0; from < rows; from += BATCH) host.value("m", "fill", from);

  const perCall = (kind: "ask" | "value", name: string) => {
    const round = (first: number) => () => {
      for (let n = first; n < first + CALLS; n++) host[kind]("m", name, scattered(n, rows));
    };
    return Math.min(cpuUs(round(0)), cpuUs(round(CALLS))) / CALLS;
  };
  const megabytes = () => machine.memory.counted().bytes / 1e6;
  const restore = (chunks = drain(machine.snapshot())) => cpuUs(() => hostAt(v2).restore(chunks)) / 1000;
  const build = () => {
    const steps = machine.dryRunMigration();
    const times: number[] = [];
    for (let isDone = false; !isDone;) times.push(cpuUs(() => (isDone = steps.next().done)) / 1000);
    return {
      "build, ms": times.reduce((a, b) => a + b),
      "its longest step, ms": times.reduce((a, b) => Math.max(a, b)),
    };
  };
  return {
    "get, µs": perCall("ask", "get"),
    "entries of 20, µs": perCall("ask", "entries"),
    "prefix of 20, µs": perCall("ask", "prefix"),
    "the same in reverse, µs": perCall("ask", "reverse"),
    "between of 20, µs": perCall("ask", "between"),
    "whole table, µs a row": cpuUs(() => host.ask("m", "all")) / rows,
    "write without an index, µs": perCall("value", "bid"),
    "quota without an index, MB": megabytes(),
    ...build(),
    "switch, ms": cpuUs(() => machine.upgrade(newest, host.context())) / 1000,
    "quota with an index, MB": megabytes(),
    "write that keeps the parts, µs": perCall("value", "bid"),
    "write that changes them, µs": perCall("value", "extend"),
    "by of about 20, µs": perCall("ask", "by"),
    "first of an index, µs": perCall("ask", "first"),
    "restore, ms": restore(),
  };
}

const sizes = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [1000, 1_000_000];
const columns = sizes.map(figuresFor);
const line = (title: string, cells: string[]) => console.log(title.padEnd(32), ...cells.map((one) => one.padStart(9)));
line("rows", sizes.map(String));
for (const title of Object.keys(columns[0]))
  line(
    title,
    columns.map((column) => column[title].toFixed(1)),
  );
