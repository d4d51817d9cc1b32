// Each kind of value in a plain state, in the rows of a table, and in a field beside that table. From 0.15.0 on.
import { deepStrictEqual } from "node:assert";
import * as v from "valibot";

const numbered = (length: number) => Array.from({ length }, (_, n) => [`key ${n}`, n] as const);

/** Each tag of the codec, with the values on both sides of its short forms. */
const SENT = {
  null: null,
  undefined: undefined,
  booleans: [false, true],
  integers: [0, 127, 128, -32, -33, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER],
  doubles: [-0, 0.1, 1e300, Number.NaN, Infinity, -Infinity],
  bigints: [0n, -1n, 2n ** 64n - 1n, 2n ** 64n, -(10n ** 40n)],
  strings: ["", "x".repeat(31), "x".repeat(32), "grüße 🔒", "\0\ud800", "é".repeat(200)],
  bytes: Uint8Array.of(0, 10, 255),
  longBytes: Uint8Array.from({ length: 700 }, (_, n) => n),
  dates: [new Date(-1), new Date(8.64e15)],
  array: numbered(16),
  object: { ...Object.fromEntries(numbered(16)), 7: undefined, ["__proto__"]: 1 },
  map: new Map<unknown, unknown>([...numbered(3).reverse(), [1n, new Date(5)], [{ a: 1 }, new Set([[]])]]),
  set: new Set(["b", "a", 1, 1n, null, { a: 1 }]),
  empty: [[], {}, new Map(), new Set(), new Uint8Array()],
};

/** No call can carry these kinds, so the handlers make them, and describe what they find. */
const unsendable = () => ({ buffer: Buffer.from("grüße"), bare: Object.assign(Object.create(null), { word: 1 }) });

const described = ({ buffer, bare, ...sent }) => ({
  ...sent,
  buffer: [Buffer.isBuffer(buffer), buffer.toString()],
  bare: [Object.getPrototypeOf(bare), { ...bare }],
  order: [[...sent.map.keys()], [...sent.set], Object.keys(sent.object)],
});

/** Takes the API of a release, or the current one. */
export const kindMachinesOf = ({ defineMachine, command, query, Table }) => [
  defineMachine({
    name: "plainKinds",
    version: 1,
    init: () => ({}),
    commands: {
      store: command(v.any(), (state, { name, values }) => {
        const ring = { name };
        state[name] = { values: { ...values, ...unsendable() }, ring: Object.assign(ring, { next: ring }) };
        state[name].alias = state[name].values.map;
      }),
    },
    queries: {
      read: query(v.string(), (state, name) => {
        const { values, ring, alias } = state[name];
        return ring.next === ring && alias === values.map ? [described(values)] : "an alias is lost";
      }),
    },
  }),
  defineMachine({
    name: "tableKinds",
    version: 1,
    init: () => ({ rows: new Table(), fields: {} }),
    commands: {
      store: command(v.any(), ({ rows, fields }, { name, values }) => {
        for (const [kind, value] of Object.entries({ ...values, ...unsendable() })) rows.set([name, kind], { value });
        fields[name] = { ...values, ...unsendable() };
      }),
    },
    queries: {
      read: query(v.string(), ({ rows, fields }, name) => {
        const own = [...rows].filter(([key]) => key[0] === name).map(([key, row]) => [key[1], row.value]);
        return [described(Object.fromEntries(own)), described(fields[name])];
      }),
    },
  }),
];

export async function writeKinds({ plainKinds, tableKinds }, name: string): Promise<void> {
  for (const client of [plainKinds, tableKinds]) await client.store({ name, values: SENT });
}

export async function checkKinds({ plainKinds, tableKinds }, name: string): Promise<void> {
  const expected = described({ ...SENT, ...unsendable() });
  deepStrictEqual(await plainKinds.read(name), [expected]);
  deepStrictEqual(await tableKinds.read(name), [expected, expected]);
}
