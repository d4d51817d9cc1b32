import { inspect, isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { openTest } from "../../../src/entry/testing.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { Table } from "../../../src/kernel/machine/tables/table.ts";
import { MachineError } from "../../../src/kernel/protocol/errors.ts";
import { drain, Host, throwsCode } from "./support.ts";

const withState = (init: () => object, more = {}) =>
  new Host(defineMachine({ name: "m", version: 1, init, commands: {}, ...more }));

test("an invalid key is refused by every method, and changes nothing", () => {
  const table = new Table([["a", 1]]);
  for (const key of [null, Number.NaN, {}, true, [["a"]], [undefined], 1, ["a"]] as never[]) {
    for (const method of ["get", "has", "set", "delete"] as const) assert.throws(() => table[method](key, 1), /key/);
    assert.throws(() => [...table.entries(key)], /key/);
  }
  assert.equal([...table], [["a", 1]]);
  throwsCode(() => new Table([[1n << 70_000n, 1]]), "InvalidInput");
  assert.throws(() => new Table({ a: 1 } as never), /Object.entries/);
  assert.throws(() => new (class extends Table<string, number> {})(), /cannot be extended/);
});

test("array keys are ordered part by part, and zero has no sign", () => {
  const keys = [[], [1n], [2], [2, "a"], [10], ["1"]];
  const table = new Table(keys.map((key, at) => [key, at] as const).reverse());
  assert.equal([...table.keys()], keys);
  assert.equal([...table.values([2])], [2, 3, 4, 5]);
  assert.ok(Object.is([...new Table([[-0, 1]]).keys()][0], 0));
});

test("a state that misplaces a table is refused at the start", () => {
  throwsCode(() => withState(() => new Table()), "InvalidOptions", /must be a field of the state/);
  throwsCode(() => withState(() => ({ a: { b: new Table() } })), "InvalidOptions", /must be a field of the state/);
  throwsCode(
    () =>
      withState(
        () =>
          new (class {
            a = new Table();
          })(),
      ),
    "InvalidOptions",
    /plain object/,
  );
  throwsCode(() => withState(() => ({ a: new Table(), b: "x".repeat(20_000) })), "InvalidOptions", /at most 16384/);
  const own = { snapshot: () => [].values(), restore: () => ({}) };
  throwsCode(() => withState(() => ({ a: new Table() }), own), "InvalidOptions", /remove snapshot and restore/);
});

test("neither a query nor code that outlives its command can write", () => {
  let leaked = new Table<string, number>();
  const host = withState(() => ({ rows: new Table() }), {
    commands: { leak: command(v.undefined(), ({ rows }: { rows: typeof leaked }) => void (leaked = rows)) },
    queries: { write: query(v.undefined(), ({ rows }: { rows: typeof leaked }) => void rows.set("a", 1)) },
  });
  host.value("m", "leak");
  assert.throws(() => leaked.clear(), /read-only/);
  assert.is(host.query("m", "write").type, "failed");
  assert.match(String(host.faults[0]?.error), /read-only/);
});

test("a command adds its job only if its changes are kept", async () => {
  const club = defineMachine({
    name: "club",
    version: 1,
    queues: ["mail"],
    init: () => ({ members: new Table<string, true>(), last: "" }),
    commands: {
      join: command(v.string(), (state, name, ctx) => {
        state.members.set(name, true);
        state.last = name;
        ctx.addJob("mail", name);
        if (name === "eve") throw new MachineError("NO");
      }),
    },
    queries: { members: query(v.undefined(), ({ members }) => [...members.keys()]) },
  });
  const app = await openTest({ machines: [club] });
  const codes = [];
  for (const name of ["eve", "x".repeat(20_000), "ada"])
    codes.push(await app.machines.club.join(name).catch(({ code }) => code));
  assert.equal(codes, ["NO", "MachineFailed", undefined]);
  assert.equal(await app.machines.club.members(), ["ada"]);
  assert.equal(
    (await app.jobs.list("mail", { state: "waiting" })).jobs.map(({ data }) => data),
    ["ada"],
  );
  await app.close();
});

const ROWS = 20_000;
const plain = defineMachine({
  name: "m",
  version: 1,
  init: () => new Map(Array.from({ length: ROWS }, (_, n) => [n, n])),
  commands: {},
});
const init = () => ({ kept: new Table<number, number>(), changed: new Table<string, number>() });
type State = ReturnType<typeof init>;
const queries = { read: query(v.undefined(), ({ kept, changed }: State) => [kept.size, changed.get("a")]) };
const common = { name: "m", init, commands: {}, queries } as const;
const second = defineMachine({
  ...common,
  version: 2,
  previous: plain,
  migrate: (old) => ({ kept: new Table(old), changed: new Table<string, number>([["a", 1]]) }),
});

for (const fails of [false, true])
  test(`a migration that ${fails ? "fails leaves every table as it was" : "changes one table keeps the other"}`, () => {
    const migrate = (old: State): State => {
      old.changed.set("a", old.changed.get("a")! + 1);
      if (fails && old.kept.delete(7)) throw new Error("a bug");
      return old;
    };
    const third = defineMachine({ ...common, version: 3, previous: second, migrate });
    const host = new Host(third);
    host.machine.begin([{ name: "m", version: 1 }]);
    assert.ok(host.machine.upgrade([{ name: "m", version: 2 }]));
    const before = host.machine.snapshot();
    assert.equal(host.machine.dryRunMigration().next(), { done: true, value: !fails }, "the dry run copies no row");
    assert.equal(host.ask("m", "read"), [ROWS, 1]);
    assert.is(host.machine.upgrade([{ name: "m", version: 3 }]), !fails);
    assert.equal(host.ask("m", "read"), [ROWS, fails ? 1 : 2]);
    assert.equal(new Host(third).restore(drain(before)).ask("m", "read"), [ROWS, 1]);
  });

test("a table that was added without a migration is reported", () => {
  for (const init of [() => ({ rows: new Map() }), () => ({ other: new Table() })]) {
    const host = withState(() => ({ rows: new Table() }));
    assert.is(host.machine.report().problem, undefined);
    host.restore(drain(withState(init).machine.snapshot()));
    assert.match(host.machine.report().problem, /the table "rows".*migrate/);
    assert.is(host.faults[0]?.error, host.machine.report().problem);
  }
  assert.is(new Host(second).restore(drain(new Host(plain).machine.snapshot())).machine.report().problem, undefined);
});

test("a migration that loses a table of init is refused", () => {
  const slips = [structuredClone, ({ changed }) => ({ changed }), (old) => ({ ...old, kept: new Map(old.kept) })];
  for (const slip of slips) {
    const host = new Host(defineMachine({ ...common, version: 3, previous: second, migrate: (old) => slip(old) }));
    host.machine.begin([{ name: "m", version: 1 }]);
    host.machine.upgrade([{ name: "m", version: 2 }]);
    assert.not.ok(host.machine.upgrade([{ name: "m", version: 3 }]));
    assert.match(String(host.faults[0]?.error), 'a Table in "kept"');
    assert.equal(host.ask("m", "read"), [ROWS, 1]);
  }
});

test("a deep comparison and a log see the rows", () => {
  const [one, same, other] = [1, 1, 2].map((cents) => new Table([["ada", { cents }]]));
  assert.ok(isDeepStrictEqual(one, same));
  assert.not.ok(isDeepStrictEqual(one, other));
  assert.match(inspect(one), /ada.*cents: 1/);
});

test("a command that returns the result of set is told the remedy", () => {
  const host = withState(init, { commands: { put: command(v.number(), ({ kept }: State, n) => kept.set(n, n)) } });
  host.run("m", "put", 1);
  assert.match(String(host.faults[0]?.error), "void table.set");
});

test("a gauge shows how near the other fields are to their limit", () => {
  const { machine } = withState(() => ({ rows: new Table(), text: "x".repeat(1000) }));
  assert.equal(machine.report().gauges.at(-1), { name: "m.field_bytes", value: 1015, limit: 16_384 });
});

test("the bytes of a snapshot are pinned", () => {
  const host = withState(() => ({ n: 1, rows: new Table([["a", { b: 2 }]]) }));
  const hex = Array.from(drain(host.machine.snapshot())[1]!, (byte) => byte.toString(16).padStart(2, "0"));
  const values = [
    "00000009887461626c65732031",
    "0000000cca0aa2816e0184726f7773c0",
    "0000000584726f7773",
    "00000009ca07816104a1816202",
  ];
  assert.is(hex.join(""), `0100${values.join("")}`);
});

test.run();
