// A definition with `since` also runs the older versions.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { withoutIgnored } from "../../../src/kernel/machine/checks/ignored-input.ts";
import { versionedInput } from "../../../src/kernel/machine/definitions/call-version.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { drain, hostAt, SESSION, throwsCode } from "./support.ts";

const at = (version) => [
  { name: "box", version },
  { name: "~system", version: 9 },
];
const box = (more) => defineMachine({ name: "box", version: 1, init: () => ({}), commands: {}, ...more });
const running = (run) => ({ commands: { run: command(v.any(), run) } });
const shown = query(v.undefined(), (state: object) =>
  Object.entries(state).map(([name, value]) => [name, value instanceof Table ? [...value] : value]),
);

/** A node of `edited` that has restored the empty state of `old`. */
function standIn(old, edited) {
  return hostAt(edited).restore(drain(hostAt(old).machine.snapshot()));
}

test("since must lie between previous and version, and a spread does not copy it", () => {
  for (const since of [0, 3, 1.5, "1"]) throwsCode(() => box({ version: 2, since }), "InvalidOptions", /since .* 1 to/);
  throwsCode(() => box({ version: 20270110, since: 1 }), "InvalidOptions", /from 20269110/);
  const migrated = { version: 4, previous: box({ version: 2 }), migrate: (old) => old };
  throwsCode(() => box({ ...migrated, since: 2 }), "InvalidOptions", /since .* must exceed 2/);
  const edited = box({ ...migrated, since: 3 });
  const versionsOf = (machine) => hostAt(machine).machine.build.supported[0].versions;
  assert.equal(versionsOf(edited), [2, 3, 4]);
  assert.equal(versionsOf(defineMachine({ ...box({ version: 2, since: 1 }), version: 3 })), [3]);
  assert.equal(versionsOf(defineMachine({ ...edited, version: 5, since: 3 })), [2, 3, 4, 5]);
  assert.equal(versionsOf(defineMachine({ ...edited, version: 5, previous: edited })), [2, 3, 4, 5]);
});

test("every handler and hook is told the version that runs", () => {
  const seen = [];
  const note = (where) => (_state, _input, ctx) => seen.push(`${where} ${ctx.version}`) > 0;
  const host = standIn(
    box({}),
    box({
      ...{ version: 3, since: 1, deadline: () => 0, sessionEnded: note("end") },
      tick: (state, ctx) => note("tick")(state, undefined, ctx),
      commands: { run: command(v.any(), note("command"), { allow: note("allow") }) },
      queries: { look: query(v.any(), note("query"), { allow: "anyone" }) },
    }),
  );
  for (const version of [1, 2, 3]) {
    if (version > 1) assert.ok(host.machine.upgrade(at(version)));
    host.machine.apply(encodeCall("box", "run", 0), SESSION, { ...host.context(), subject: "ada" });
    host.ask("box", "look");
    host.tick();
    host.endSession(SESSION);
    assert.equal(
      seen.splice(0),
      ["allow", "command", "query", "tick", "end"].map((where) => `${where} ${version}`),
    );
  }
});

for (const [kind, rows] of [
  ["with tables", () => new Table()],
  ["without tables", () => new Map()],
] as const) {
  const old = box({ init: () => ({ rows: rows() }), ...running((state) => state.rows.set(1, 7).size) });
  const edited = (run) =>
    box({ version: 2, since: 1, init: () => ({ rows: rows(), last: 7, tags: rows() }), ...running(run) });

  test(`a state ${kind} stays that of the old code while handlers only read the new fields`, () => {
    const [before, after] = [
      hostAt(old),
      standIn(
        old,
        edited(({ rows, last, tags }) => rows.set(1, last + tags.size).size),
      ),
    ];
    assert.equal([after.value("box", "run"), after.writes], [before.value("box", "run"), before.writes]);
    assert.equal(drain(after.machine.snapshot()).join(), drain(before.machine.snapshot()).join());
  });

  test(`a handler that changes a new field of a state ${kind} starts from init, and the switch keeps that`, () => {
    const count = (state, fails) => {
      const counts = [++state.last, state.tags.set(state.last, true).size];
      if (fails) throw new Error("undone");
      return counts;
    };
    const host = standIn(old, edited(count));
    assert.is(host.run("box", "run", true).code, "MachineFailed");
    assert.equal(host.value("box", "run"), [8, 1]);
    assert.ok(host.machine.upgrade(at(2)));
    assert.equal(host.value("box", "run"), [9, 2]);
  });
}

test("the switch adds the new fields and tables, also after a migrate that knows nothing of them", () => {
  const previous = box({ init: () => ({ euros: 2 }) });
  const init = () => ({ cents: 0, last: 7, tags: new Table([["new", 1]]) });
  const migrate = ({ euros }) => ({ cents: 100 * euros });
  const host = standIn(previous, box({ version: 5, since: 2, previous, migrate, init, queries: { shown } }));
  assert.ok(host.machine.upgrade(at(5)));
  assert.equal(host.ask("box", "shown"), [
    ["cents", 200],
    ["last", 7],
    ["tags", [["new", 1]]],
  ]);
});

test("a removed or renamed table, or a field that has become one, blocks the switch", () => {
  const old = box({ init: () => ({ rows: new Table([[1, 1]]), list: [] }) });
  const edits = [
    [() => ({ list: [] }), 'init of version 2 lacks the stored table "rows"'],
    [() => ({ lines: new Table(), list: [] }), 'init of version 2 lacks the stored table "rows"'],
    [() => ({ rows: new Table(), list: new Table() }), 'the stored "list" is no Table'],
  ];
  for (const [init, text] of edits) {
    const host = standIn(old, box({ version: 2, since: 1, init, queries: { shown } }));
    assert.not.ok(host.machine.upgrade(at(2)));
    assert.match(host.faults[0].error.message, text as string);
    assert.equal(host.ask("box", "shown"), [
      ["rows", [[1, 1]]],
      ["list", []],
    ]);
  }
});

test("a new field inside a stored object blocks the switch, for a node that got its state from a peer", () => {
  const old = box({ init: () => ({ stats: { bids: 0 } }) });
  const host = standIn(old, box({ version: 2, since: 1, init: () => ({ stats: { bids: 0, asks: 0 } }) }));
  assert.not.ok(host.machine.upgrade(at(2)));
  assert.match(host.faults[0].error.message, '"stats.asks", which the stored state lacks');
});

test("a state of another kind than that of init stops the start, and blocks the switch", () => {
  const inits = [() => ({ n: 0 }), () => new Map(), () => new Set(), () => []];
  for (const stored of inits)
    for (const init of [...inits, () => ({ n: 0, rows: new Table() })]) {
      const fits = init().constructor === stored().constructor;
      const { machine } = standIn(box({ init: stored }), box({ version: 2, since: 1, init }));
      assert.is(/Use previous and migrate to convert it/.test(machine.misfit() ?? ""), !fits, `${stored} ${init}`);
      assert.is(machine.upgrade(at(2)), fits, `${stored} ${init}`);
    }
});

test("a Map lacks the fields of init: without a new version, after a migrate, and inside the state", () => {
  const previous = box({ init: () => new Map() });
  const init = () => ({ prices: new Map(), n: 0 });
  assert.match(standIn(previous, box({ init })).machine.misfit(), "the stored state has the type Map");
  assert.is(standIn(previous, box({ init, checks: { fields: false } })).machine.misfit(), undefined);
  const migrating = (migrate) => standIn(previous, box({ version: 2, previous, migrate, init })).machine;
  assert.not.ok(migrating((old) => old).upgrade(at(2)));
  assert.ok(migrating((prices) => ({ prices, n: 0 })).upgrade(at(2)));
  const nested = box({ version: 2, since: 1, init: () => ({ it: init() }) });
  assert.match(standIn(box({ init: () => ({ it: new Map() }) }), nested).machine.misfit(), '"it.prices"');
});

test("a first table stops the start exactly if the other fields are too large for the switch", () => {
  for (const length of [16_000, 17_000]) {
    const old = box({ init: () => ({ text: "x".repeat(length) }) });
    const edited = (added) => standIn(old, box({ version: 2, since: 1, init: () => ({ text: "", added }) })).machine;
    const fits = length === 16_000;
    assert.is(/at most 16384 bytes in its other fields/.test(edited(new Table()).misfit() ?? ""), !fits);
    assert.is(edited(new Table()).upgrade(at(2)), fits);
    assert.equal([edited(new Map()).misfit(), edited(new Map()).upgrade(at(2))], [undefined, true]);
  }
});

test("a new field whose init reads the clock has the date of the entry that first changes it", () => {
  for (const rest of [{}, { rows: new Table() }]) {
    const init = () => ({ ...rest, stats: { from: Date.now(), runs: 0 } });
    const count = ({ stats }, by) => [stats.from, (stats.runs += by)];
    const host = standIn(box({ init: () => rest }), box({ version: 2, since: 1, init, ...running(count) }));
    const runAt = (now, by) => Object.assign(host, { now }).value("box", "run", by);
    assert.equal([...runAt(1000, 0), ...runAt(2000, 1), ...runAt(3000, 1)], [1000, 0, 2000, 1, 2000, 2]);
    assert.ok(host.machine.upgrade(at(2), host.context()));
    assert.equal(runAt(4000, 1), [2000, 3]);
  }
});

test("a state that its commands have reshaped takes an edit, at most with its objects declared partial", () => {
  const cyclic = (node = { next: {} }) => Object.assign(node, { next: node });
  const programs = [
    [() => ({ name: "ada" }), (state) => (state.it = null)],
    [() => new Map([["ada", { n: 1 }]]), ({ it }) => it.clear()],
    [() => [{ n: 1 }], ({ it }) => it.pop()],
    [() => ({ n: 1, note: undefined }), ({ it }) => delete it.note],
    [() => ({ n: 1 }), ({ it }) => (it.n = undefined)],
    [() => ({}), ({ it }) => (it.ada = { n: 1 })],
    [() => cyclic(), () => {}],
    [() => ({ ada: 1 }), ({ it }) => delete it.ada, ["it"]],
    [() => ({ phase: { bids: 0 } }), ({ it }) => (it.phase = { winner: "ada" }), ["it.phase"]],
  ] as const;
  for (const [it, run, partial = []] of programs) {
    const fields = { init: () => ({ it: it() }), ...running((state) => void run(state)) };
    const old = hostAt(box(fields));
    old.value("box", "run");
    const edited = box({ ...fields, version: 2, since: 1, checks: { partial } });
    const { machine } = hostAt(edited).restore(drain(old.machine.snapshot()));
    assert.equal([machine.misfit(), machine.upgrade(at(2))], [undefined, true], String(run));
  }
  for (const partial of [true, "it", [1]]) throwsCode(() => box({ checks: { partial } }), "InvalidOptions", /partial/);
});

test("a command for the server does not run for a caller that only the old code has admitted", () => {
  const commands = { run: command(v.any(), () => "ran", { allow: "server" }) };
  const host = standIn(box({}), box({ version: 2, since: 1, commands }));
  const replyFor = (caller) =>
    decodeReply(host.machine.apply(encodeCall("box", "run", 0), SESSION, { ...host.context(), ...caller }).reply);
  assert.is(replyFor({ subject: "eve", isNotServer: true }).code, "NotAllowed");
  assert.is(replyFor({ isNotServer: true }).code, "NotAllowed");
  assert.is(replyFor({ subject: "operator", isNotServer: false }).value, "ran");
});

test("exactly the fields that a schema ignores are found, at any depth and behind a transformation", () => {
  const input = { a: 1, new: 2, list: [{ b: 1, new: 2 }, { b: 2 }], map: new Map([["k", { b: 1, new: 2 }]]) };
  const known = { a: 1, list: [{ b: 1 }, { b: 2 }], map: new Map([["k", { b: 1 }]]) };
  const [vItem, zItem] = [v.object({ b: v.number() }), z.object({ b: z.number() })];
  const valibot = v.object({ a: v.number(), list: v.array(vItem), map: v.map(v.string(), vItem) });
  const zod = z.object({ a: z.number(), list: z.array(zItem), map: z.map(z.string(), zItem) });
  for (const schema of [
    valibot,
    zod,
    v.pipe(
      valibot,
      v.transform((one) => Object.values(one)),
    ),
  ]) {
    assert.equal(withoutIgnored(schema, input), known);
    assert.is(withoutIgnored(schema, known), known);
  }
  assert.is(withoutIgnored(v.any(), input), input);
});

test("a client sends the calls of an edited definition in version since, without ignored fields", () => {
  const commands = { run: command(v.object({ a: v.number() }), () => {}) };
  const input = { a: 1, junk: 2 };
  assert.equal(versionedInput(box({ version: 3, since: 2, commands }), "run", input), { version: 2, input: { a: 1 } });
  assert.equal(versionedInput(box({ version: 3, commands }), "run", input), { version: 3, input });
});

test.run();
