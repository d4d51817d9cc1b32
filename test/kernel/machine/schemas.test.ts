// Schemas of other libraries than valibot, and schemas that turn out to be asynchronous.
import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as z from "zod";
import { connect, memoryStorage, startCluster, startReplica } from "../../../mod.ts";
import { checkInput } from "../../../src/kernel/machine/checks/input.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import type { InputOf, Schema } from "../../../src/kernel/machine/definitions/definition.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { memory } from "../../../transports/memory.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { throwsCode } from "./support.ts";

type Same<A, B> = [A, B] extends [B, A] ? true : false;
const context = { now: 0, viewstamp: { vid: 1, seqno: 1 } };

function hostOf(schema: Schema) {
  const echo = (_: object, input: unknown) => ({ input });
  const definition = defineMachine({
    name: "m",
    version: 1,
    init: () => ({}),
    commands: { put: command(schema, echo) },
    queries: { get: query(schema, echo) },
  });
  const machine = replicated(definition);
  return {
    check: (input: unknown) => checkInput(definition, "command", "put", input),
    refusal: (input: unknown) => machine.refusal?.(encodeCall("m", "put", input)),
    execute: (input: unknown) => decodeReply(machine.apply(encodeCall("m", "put", input), "1.1", context).reply),
    ask: (input: unknown) => decodeReply(machine.query(encodeCall("m", "get", input), 0)),
  };
}

const zodOrder = z.object({ items: z.array(z.string().transform(Number)) });
const arkOrder = type({ items: type("string.numeric.parse").array() });

for (const [library, schema] of [
  ["zod", zodOrder],
  ["arktype", arkOrder],
] as const) {
  test(`${library} parses the input, and its words stay out of replicated replies`, () => {
    const host = hostOf(schema);
    assert.equal(host.execute({ items: ["3"] }), { type: "ok", value: { input: { items: [3] } } });
    const bad = { items: ["3", 4] };
    const text = "input of m.put: the schema refuses it";
    assert.equal(host.execute(bad), { type: "failed", code: "InvalidInput", text });
    assert.is(host.refusal(bad), undefined);
    throwsCode(() => host.check(bad), "InvalidInput", /^input of m\.put at items\[1\]: .*string/);
    assert.match((host.ask(bad) as { text: string }).text, /^input of m\.get at items\[1\]: .*string/);
  });
}

test("clients get their types from zod and arktype", async () => {
  const shop = defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ sum: 0 }),
    commands: { order: command(zodOrder, (state, { items }) => (state.sum += items[0] ?? 0)) },
    queries: { quote: query(arkOrder, (state, { items }) => state.sum + (items[0] ?? 0)) },
  });
  true satisfies Same<InputOf<typeof shop.commands.order>, { items: string[] }>;
  true satisfies Same<InputOf<typeof shop.queries.quote>, { items: string[] }>;
  await using cluster = await startCluster({ nodes: 3, machine: shop, ...PATIENT_NODE });
  const client = await cluster.connect(PATIENT_CLIENT);
  assert.is((await client.order({ items: ["2"] })) satisfies number, 2);
  assert.is((await client.quote({ items: ["5"] })) satisfies number, 7);
});

// The compiler refuses these; JavaScript does not.
const never = (async () => false) as never;
const promising = (() => Promise.resolve(false)) as never;
const nesting = () => ({ list: [Promise.resolve(1)] });
const storing = ({ dataset }) => void (dataset.value = Promise.resolve(1));
const pair = v.object({ a: v.string() });
const isEmpty = (text: string) => text === "";
const unchecked = v.pipe(v.string(), v.check(promising));
const refusing = v.pipe(v.string(), v.check(isEmpty));

for (const [what, schema, input] of [
  ["an async check", v.pipe(v.string(), v.check(never)), "x"],
  ["a check that returns a promise", v.pipe(v.string(), v.check(promising)), "x"],
  ["a nested check", v.object({ a: v.array(v.optional(v.pipe(v.string(), v.check(promising)))) }), { a: ["x"] }],
  ["a forwarded check", v.pipe(pair, v.forward(v.check<{ a: string }>(never), ["a"])), { a: "x" }],
  ["a forwarded promise", v.pipe(pair, v.forward(v.check<{ a: string }>(promising), ["a"])), { a: "x" }],
  ["a forwarded partial check", v.pipe(pair, v.forward(v.partialCheck([["a"]], promising), ["a"])), { a: "x" }],
  ["a raw transform", v.pipe(v.string(), v.rawTransform(never), v.transform(String)), "x"],
  ["a reduction", v.pipe(v.array(v.string()), v.reduceItems(never, "")), ["x"]],
  ["a comparison", v.pipe(v.array(v.string()), v.sortItems(never)), ["x", "y"]],
  ["a check under a message", v.message(v.object({ a: unchecked }), "no"), { a: "x" }],
  ["a check under a config", v.config(v.optional(v.union([v.number(), unchecked])), {}), "x"],
  ["a check under a cache", v.cache(v.array(unchecked)), ["x"]],
  ["a check under a fallback", v.fallback(v.custom(promising), "y"), "x"],
  ["a check after a fallback", v.tuple([v.fallback(refusing, "y"), unchecked]), ["x", "x"]],
  ["a check after a piped fallback", v.union([v.pipe(v.fallback(v.string(), ""), v.check(isEmpty)), unchecked]), "x"],
  ["a custom schema", v.union([v.number(), v.custom(promising)]), "x"],
  ["a transform", v.pipe(v.string(), v.transform(promising)), "x"],
  ["a lazy async schema", v.lazy(() => v.pipeAsync(v.string(), v.checkAsync(never)) as never), "x"],
  ["an async refinement of zod", z.string().refine(never), "x"],
  ["an async morph of arktype", type("string").pipe(promising as () => unknown), "x"],
] as const) {
  test(`${what} is refused by the client, before the log, and in a query`, () => {
    const host = hostOf(schema);
    throwsCode(() => host.check(input), "InvalidInput", /must be synchronous/);
    assert.match(host.refusal(input) ?? "", /^input of m\.put: .*must be synchronous/);
    assert.match((host.ask(input) as { text: string }).text, /must be synchronous/);
  });
}

for (const [what, schema, input] of [
  ["an async narrow of arktype", type("string").narrow(never), "x"],
  ["a nested narrow that returns a promise", type({ a: type("string").narrow(promising).array() }), { a: ["x"] }],
  ["a narrow after a morph", type("string.numeric.parse").narrow(never), "1"],
  ["a filter before a morph", type("string.numeric.parse").filter(never), "1"],
  ["a nested morph of arktype", type({ a: type("string").pipe(promising as () => unknown) }), { a: "x" }],
  ["a promise inside the result of a transform", v.pipe(v.string(), v.transform(nesting)), "x"],
  ["an async default", v.object({ a: v.optional(v.any(), never) }), {}],
  ["an async fallback", v.fallback(v.number(), never), "x"],
  ["an async reviver", v.pipe(v.string(), v.parseJson({ reviver: never })), "[1]"],
  ["a raw check that stores a promise", v.pipe(v.string(), v.rawCheck(storing)), "x"],
  ["a nested overwrite of zod", z.map(z.string(), z.string().overwrite(never)), new Map([["a", "x"]])],
] as const) {
  test(`${what} is refused before the log and in a query, and replays as it was answered`, () => {
    const host = hostOf(schema);
    assert.match(host.refusal(input) ?? "", /^input of m\.put: .*must be synchronous/);
    assert.match((host.ask(input) as { text: string }).text ?? "", /must be synchronous/);
    assert.is.not((host.execute(input) as { code?: string }).code, "InvalidInput");
  });
}

test("synchronous forms of the same schemas accept and refuse as their libraries do", () => {
  const isShort = (text: string) => text.length < 3;
  const short = v.pipe(v.string(), v.check(isShort));
  const cyclic = (a: string) => {
    const node = { a, bytes: new Uint8Array(1), next: {} };
    return Object.assign(node, { next: node });
  };
  const schemas: Schema[] = [
    v.pipe(
      pair,
      v.forward(
        v.partialCheck([["a"]], ({ a }) => isShort(a)),
        ["a"],
      ),
    ),
    v.pipe(
      pair,
      v.rawTransform(({ dataset, addIssue }) => isShort(dataset.value.a) || addIssue()),
    ),
    v.message(v.cache(v.object({ a: short, b: v.fallback(short, "") })), "no"),
    type({ a: type("string").narrow(isShort), "b?": type("string").narrow(never) }),
    type({ a: type("string.trim").narrow(isShort), "next?": "this" }),
    z.object({ a: z.string().refine(isShort).transform(cyclic) }),
  ];
  for (const [at, schema] of schemas.entries()) {
    const host = hostOf(schema);
    host.check({ a: "x" });
    assert.equal([host.refusal({ a: "x" }), host.refusal({ a: "long" })], [undefined, undefined], `schema ${at}`);
    assert.is.not((host.ask({ a: "x" }) as { code?: string }).code, "InvalidInput", `schema ${at}`);
    assert.is((host.ask({ a: "long" }) as { code?: string }).code, "InvalidInput", `schema ${at}`);
  }
});

test("the primary refuses it from a client that does not check, and the session goes on", async () => {
  const listOf = (schema: Schema<string | number>) =>
    defineMachine({
      name: "list",
      version: 1,
      init: (): unknown[] => [],
      commands: { add: command(schema, (items, item) => items.push(item)) },
    });
  const machine = listOf(v.union([v.number(), v.pipe(v.string(), v.check(never))]));
  const options = { cluster: { a: "memory://a" }, transport: memory() };
  const replica = await startReplica({ ...options, ...PATIENT_NODE, id: "a", machine, storage: memoryStorage() });
  const client = await connect({ ...options, ...PATIENT_CLIENT, machine: listOf(v.any()) });
  try {
    const { code, message } = await client.add("x").catch((error) => error);
    assert.is(code, "InvalidInput");
    assert.match(message, "must be synchronous");
    assert.is(await client.add(7), 1);
  } finally {
    await client.close();
    await replica.stop();
  }
});

test("input that does not reach the asynchronous part passes", () => {
  const host = hostOf(v.object({ a: v.optional(v.pipe(v.string(), v.check(never))), b: v.custom(() => true) }));
  host.check({ b: 1 });
  assert.is(host.refusal({ b: 1 }), undefined);
});

test("logged commands of valibot schemas replay as they were answered", () => {
  const host = hostOf(v.object({ a: v.pipe(v.string(), v.check(never)) }));
  assert.ok(host.refusal({ a: "x" }));
  assert.equal(host.execute({ a: "x" }), { type: "ok", value: { input: { a: "x" } } });
  const text = `input of m.put at a: the schema's "string" refuses it`;
  assert.equal(host.execute({ a: 1 }), { type: "failed", code: "InvalidInput", text });
});

test.run();
