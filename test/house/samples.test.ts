// The code that the documentation shows compiles as it stands.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { libraryEntries } from "../../scripts/entries.mjs";
import { markdownPages } from "./pages.ts";
import { problemsOf } from "./sample-types.ts";
import { type Sample, samplesIn } from "./samples.ts";
import { readFile } from "./source.ts";

const entries: readonly string[] = Object.values(libraryEntries());

/** What a reader of an entry point's first lines has already: a row to save, a machine, a handler. */
const around = [
  'import { defineMachine as machineFrom, command as commandFrom, type ConnectionHandler } from "viewstamp";',
  'import * as schemas from "valibot";',
  "declare const row: object;",
  "declare const handler: ConnectionHandler;",
  "declare function save(what: object, how: { fence: bigint; signal: AbortSignal }): Promise<void>;",
  "const input = schemas.object({ sku: schemas.string(), by: schemas.number() });",
  "const commands = { add: commandFrom(input, (state: Map<string, number>, { sku, by }) => void state.set(sku, by)) };",
  'const stock = machineFrom({ name: "stock", version: 1, init: () => new Map<string, number>(), commands });',
].join(" ");

function headSamples(): Sample[] {
  const samples = entries.flatMap((path) => samplesIn(path.replace("./", ""), readFile(path)));
  return samples.map(({ place, code }) => ({ place, code: `${around} ${code}` }));
}

/** The examples on the methods of `open`'s handle. */
function methodSamples(): Sample[] {
  return ["src/services/app/app.ts", "src/services/jobs/client/client.ts", "src/services/kv/calls.ts"]
    .flatMap((path) => samplesIn(`${path}.md`, readFile(path).replaceAll(/^ {3}\* /gm, "")))
    .map(({ place, code }) => ({ place, code: `export declare const app: import("viewstamp").App; ${code}` }));
}

/** The first machine, with one thing changed. */
const machine = `import { command, connect, defineMachine, query } from "viewstamp";
import { webSocket } from "viewstamp/transports/websocket";
import * as v from "valibot";
const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => new Map<string, number>(),
  commands: {
    add: command(v.object({ sku: v.string(), by: v.number() }), (state, { sku, by }, ctx) => {
      const next = (state.get(sku) ?? 0) + by;
      state.set(sku, next);
      return next;
    }),
  },
  queries: { count: query(v.string(), (state, sku) => state.get(sku) ?? 0) },
});
const client = await connect({ cluster: ["ws://a:7001"], machine: stock, transport: webSocket() });
`;

const planted: readonly Sample[] = [
  { place: "right", code: `${machine}const three: number = await client.add({ sku: "bolt", by: 3 });` },
  { place: "right query", code: `${machine}const three: number = await client.count("bolt");` },
  { place: "wrong input", code: `${machine}await client.add({ sku: 3, by: 3 });` },
  { place: "wrong output", code: `${machine}const text: string = await client.count("bolt");` },
  { place: "wrong name", code: `${machine}await client.subtract({ sku: "bolt", by: 3 });` },
  { place: "no such export", code: 'import { stock } from "viewstamp";' },
  { place: "bad syntax", code: "const = 1;" },
];

/** Compiles against the released versions, so it always must. */
const released: Sample = {
  place: "released",
  code: 'import { fileStorage } from "viewstamp/storage/file";\nconst storages = ["a", "b"].map(fileStorage);',
};

const readme = markdownPages.flatMap((path) => samplesIn(path, readFile(path)));
const heads = headSamples();
const methods = methodSamples();
// One program for all: most of its time goes into the library's own types.
const problems = problemsOf([...readme, ...heads, ...methods, ...planted, released]);

function problemsIn(samples: readonly Sample[]): string[] {
  return problems.filter((problem) => samples.some(({ place }) => problem.startsWith(`${place}: `)));
}

test("every sample of the documentation compiles by itself", () => {
  assert.ok(readme.length >= 3);
  assert.equal(problemsIn(readme), []);
});

test("the samples at the head of the entry points compile", () => {
  assert.ok(heads.length >= entries.length - 1);
  assert.equal(problemsIn(heads), []);
});

test("the examples on the handle's methods compile", () => {
  assert.ok(methods.length >= 20);
  assert.equal(problemsIn(methods), []);
});

test("fileStorage can be passed to map, although it has a second parameter", () => {
  assert.equal(problemsIn([released]), []);
});

test("a sample that does not compile is reported", () => {
  const bad = planted.filter((sample) => problemsIn([sample]).length > 0).map(({ place }) => place);
  assert.equal(bad, ["wrong input", "wrong output", "wrong name", "no such export", "bad syntax"]);
});

test("samples are found in Markdown and at the head of a file, with their lines", () => {
  const block = "```ts\nconst a = 1;\n```\n";
  const markdown = `# a\n\n${block}\n\`\`\`sh\nls\n\`\`\`\n${block}`;
  assert.equal(
    samplesIn("a.md", markdown).map(({ place }) => place),
    ["a.md:4", "a.md:11"],
  );
  const head = "/**\n * @example\n * ```ts\n * const a = 1;\n * ```\n */\n/**\n * ```ts\n * const b = 2;\n * ```\n */";
  assert.equal(samplesIn("a.ts", head), [{ place: "a.ts:4", code: "const a = 1;\n" }]);
});

test("an edit changes the file for later samples, and is refused if its lines are not there", () => {
  const file = "```ts\n// a.ts\none\ntwo\n```\n";
  const edit = (lines: string) => `\`\`\`diff\n // a.ts\n${lines}\n\`\`\`\n`;
  const [, later] = samplesIn("a.md", file + edit("+zero\n\n-two\n+three") + file);
  assert.equal(later.modules, { "a.ts": "// a.ts\nzero\none\nthree\n" });
  assert.throws(() => samplesIn("a.md", file + edit("-four")), /lacks the line: four/);
});

test.run();
