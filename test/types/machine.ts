// What the compiler infers about a machine, and what it refuses.
import * as v from "valibot";
import { type AnyMachine, command, defineMachine, type InputOf, type NoticeOf, type OutputOf, query } from "viewstamp";
import { type KvCompared, type KvEntry, type KvList, kv } from "viewstamp/kv";
import { compiles, type Same, yes } from "./support.ts";

const init = (): Map<string, number> => new Map();

compiles("state, input and output are inferred, in any order of the properties", () => {
  const machine = defineMachine({
    queries: {
      size: query(v.undefined(), (state) => {
        yes<Same<typeof state, Map<string, number>>>();
        return state.size;
      }),
    },
    notices: (state, session) => [{ session, size: state.size }],
    commands: {
      add: command(v.object({ sku: v.string(), by: v.optional(v.number(), 1) }), (state, input, ctx) => {
        yes<Same<typeof state, Map<string, number>>>();
        yes<Same<typeof input, { sku: string; by: number }>>();
        yes<Same<typeof ctx.session, string>>();
        return state.get(input.sku);
      }),
      clear: command(v.null(), (state) => {
        state.clear();
      }),
    },
    init: () => new Map<string, number>(),
    name: "machine",
    version: 1,
  });
  const { add, clear } = machine.commands;
  yes<Same<typeof machine.name, "machine">>();
  yes<Same<InputOf<typeof add>, { sku: string; by?: number | undefined }>>();
  yes<Same<OutputOf<typeof add>, number | undefined>>();
  yes<Same<OutputOf<typeof clear>, void>>();
  yes<Same<InputOf<typeof machine.queries.size>, undefined>>();
  yes<Same<keyof typeof machine.commands, "add" | "clear">>();
  yes<Same<NoticeOf<typeof machine>, { session: string; size: number }>>();
  machine satisfies AnyMachine;
});

compiles("a machine without queries and notices has none", () => {
  const machine = defineMachine({
    name: "plain",
    version: 1,
    init: () => ({ count: 0 }),
    commands: { up: command(v.number(), (state, by) => (state.count += by)) },
  });
  yes<Same<keyof typeof machine.queries, never>>();
  yes<Same<NoticeOf<typeof machine>, never>>();
});

compiles("the types of kv are those of its documentation", () => {
  yes<Same<InputOf<typeof kv.commands.delete>, string>>();
  yes<Same<InputOf<typeof kv.queries.list>, KvList>>();
  yes<Same<OutputOf<typeof kv.commands.compareAndSet>, KvCompared>>();
  yes<Same<OutputOf<typeof kv.queries.list>["entries"], readonly KvEntry[]>>();
  kv satisfies AnyMachine;
});

compiles("handlers see their types and nothing else", () => {
  command(v.string(), (state: Map<string, number>, input) => {
    // @ts-expect-error: the input is a string
    const wrong: number = input;
    // @ts-expect-error: the state holds numbers
    state.set("a", "b");
    return wrong;
  });
  query(v.string(), (_state: Map<string, number>, _input, ctx) => {
    // @ts-expect-error: a query cannot notify
    return ctx.notify;
  });
});

compiles("async handlers and empty states are refused", () => {
  // @ts-expect-error: no async handler
  command(v.string(), async (_state: Map<string, number>) => 1);
  // @ts-expect-error: no promise
  query(v.string(), (_state: Map<string, number>) => Promise.resolve(1));
  const commands = {};
  // @ts-expect-error: no async init
  defineMachine({ name: "a", version: 1, init: async () => new Map<string, number>(), commands });
  // @ts-expect-error: the state is an object
  defineMachine({ name: "a", version: 1, init: () => 0, commands });
  // @ts-expect-error: the schema is synchronous
  command(v.pipeAsync(v.string()), () => 1);
});

compiles("reserved names, names that are no identifiers and unknown fields are refused", () => {
  const put = command(v.string(), (state: Map<string, number>, key) => void state.set(key, 1));
  const get = query(v.string(), (state: Map<string, number>, key) => state.get(key));
  // @ts-expect-error: a client has `close`
  defineMachine({ name: "a", version: 1, init, commands: { close: put } });
  // @ts-expect-error: a promise has `then`
  // biome-ignore lint/suspicious/noThenProperty: that it is refused is the test
  defineMachine({ name: "a", version: 1, init, commands: { put }, queries: { then: get } });
  // @ts-expect-error: every object has it
  defineMachine({ name: "a", version: 1, init, commands: { toString: put } });
  // @ts-expect-error: no identifier
  defineMachine({ name: "a", version: 1, init, commands: { "put-all": put } });
  // @ts-expect-error: no identifier
  defineMachine({ name: "a", version: 1, init, commands: { "": put } });
  // @ts-expect-error: no string
  defineMachine({ name: "a", version: 1, init, commands: { [Symbol.iterator]: put } });
  // @ts-expect-error: both a command and a query
  defineMachine({ name: "a", version: 1, init, commands: { put }, queries: { put: get } });
  // @ts-expect-error: a query is no command
  defineMachine({ name: "a", version: 1, init, commands: { get } });
  // @ts-expect-error: a command is no query
  defineMachine({ name: "a", version: 1, init, commands: {}, queries: { put } });
  // @ts-expect-error: a machine's name is a member of the client too
  defineMachine({ name: "session", version: 1, init, commands: { put } });
  // @ts-expect-error: no identifier
  defineMachine({ name: "1st", version: 1, init, commands: { put } });
  // @ts-expect-error: unknown field
  defineMachine({ name: "a", version: 1, init, commands: { put }, querys: { get } });
  // @ts-expect-error: no version
  defineMachine({ name: "a", init, commands: { put } });
});

compiles("a command over another state is refused", () => {
  const other = command(v.string(), (state: Set<string>, key) => void state.add(key));
  // @ts-expect-error: its state is a set
  defineMachine({ name: "a", version: 1, init, commands: { other } });
});

compiles("names that are only known at run time are accepted", () => {
  const name: string = ["then"].join("");
  const commands: Record<string, typeof put> = {};
  const put = command(v.string(), (state: Map<string, number>, key) => void state.set(key, 1));
  commands[name] = put;
  defineMachine({ name: "a", version: 1, init, commands });
  defineMachine({ name, version: 1, init, commands: { put } });
});

compiles("migrate takes the state of previous", () => {
  const one = defineMachine({ name: "a", version: 1, init: () => new Set<string>(), commands: {} });
  defineMachine({
    name: "a",
    version: 2,
    init,
    commands: { put: command(v.string(), (state, key) => void state.set(key, 1)) },
    previous: one,
    migrate: (old) => {
      yes<Same<typeof old, Set<string>>>();
      return new Map([...old].map((key) => [key, 1]));
    },
  });
});

compiles("a spread keeps the types of the state and of the other calls", () => {
  const one = defineMachine({
    name: "a",
    version: 1,
    init,
    commands: { size: command(v.null(), (state) => state.size) },
  });
  const two = defineMachine({ ...one, version: 2, previous: one });
  const three = defineMachine({
    ...two,
    version: 3,
    previous: two,
    commands: { ...two.commands, has: command(v.string(), (state, key) => state.has(key)) },
  });
  yes<Same<ReturnType<typeof three.commands.has>, boolean>>();
  yes<Same<ReturnType<typeof three.commands.size>, number>>();
  defineMachine({ ...three, version: 4, previous: three, migrate: (old) => old.set("a", 1) });
  const plain = defineMachine({ name: "a", version: 1, init: () => ({ a: 0 }), commands: {} });
  const wider = { ...plain, version: 2, previous: plain, init: () => ({ a: 0, b: 0 }) };
  // @ts-expect-error the stored state lacks `b`
  defineMachine(wider);
  const narrow = defineMachine({ ...plain, commands: { a: command(v.null(), (state) => state.a) } });
  defineMachine({
    name: "a",
    version: 2,
    previous: narrow,
    init: wider.init,
    migrate: (old) => ({ ...old, b: 0 }),
    commands: { ...narrow.commands, b: command(v.null(), (state) => state.b) },
  });
});

compiles("a version may say that it drops the tick", () => {
  const one = defineMachine({ name: "a", version: 1, init, commands: {}, deadline: () => 1, tick() {} });
  defineMachine({ name: "a", version: 2, previous: one, init, migrate: (old) => old, commands: {}, tick: undefined });
});

compiles("a Buffer in an input, a result or a notice is typed as the Uint8Array that arrives", () => {
  // The packed package is compiled without the types of Node.
  type Buffer = Uint8Array<ArrayBuffer> & { readUInt8(offset: number): number };
  type Bytes = Uint8Array<ArrayBuffer>;
  type Json = string | Json[] | { [name: string]: Json };
  type Tree = { file: Buffer; children: Tree[] };
  const made = <Value>(): Value => undefined as Value;
  const machine = defineMachine({
    name: "files",
    version: 1,
    init,
    notices: () => [{ file: made<Buffer>() }],
    commands: {
      put: command(v.object({ file: v.custom<Buffer>(() => true) }), (_, { file }) => yes<Same<typeof file, Bytes>>()),
      convert: command(v.pipe(v.string(), v.transform(made<Buffer>)), (_, file) => yes<Same<typeof file, Buffer>>()),
    },
    queries: {
      one: query(v.undefined(), made<Buffer | undefined>),
      many: query(v.undefined(), made<{ list: Buffer[]; pair: [Date, Buffer]; map: Map<string, Set<Buffer>> }>),
      tree: query(v.undefined(), made<Tree>),
      json: query(v.undefined(), made<Json>),
      unknown: query(v.undefined(), made<unknown>),
    },
  });
  type Result<Name extends keyof typeof machine.queries> = OutputOf<(typeof machine.queries)[Name]>;
  yes<Same<Result<"one">, Bytes | undefined>>();
  yes<Same<Result<"many">, { list: Bytes[]; pair: [Date, Bytes]; map: Map<string, Set<Bytes>> }>>();
  yes<Same<Result<"tree">["children"][0]["file"], Bytes>>();
  yes<Same<Result<"json">, Json>>();
  yes<Same<Result<"unknown">, unknown>>();
  yes<Same<NoticeOf<typeof machine>, { file: Bytes }>>();
});

compiles("a helper that is generic in its schema gets its input as the schema types it", () => {
  const setter = <Value>(schema: v.GenericSchema<Value>) =>
    command(schema, (state: { value: Value }, value) => void (state.value = value));
  setter(v.string());
});
