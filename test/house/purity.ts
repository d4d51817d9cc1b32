import ts from "typescript";
import { importsOf, lineOf, type Source, walk } from "./source.ts";

/** Deterministic code. */
const core = [
  /^src\/kernel\/(util|protocol|paxos|config|quota|rsm|machine)\//,
  /^src\/services\/(gateway|assembly)\//,
  /^src\/services\/kv\/(?!client\/)/,
  /^src\/services\/commit\/(?!client\.ts)/,
  /^src\/services\/(locks|jobs)\/machine\//,
  /^src\/services\/jobs\/(admission\/|quota-texts\.ts$)/,
];

/** Code that may wait and read clocks. A path in neither list is an error, so that no new folder escapes the check. */
const outsideCore = [
  // These replace the host's globals while a user's handler runs, and compute nothing from them.
  /^src\/kernel\/machine\/handlers\/(globals|captured-globals|running-handler)\.ts$/,
  // Every runtime of a node has `Buffer`.
  /^src\/kernel\/util\/buffers\.ts$/,
  /^mod\.ts$/,
  /^transports\//,
  /^src\/(adapters|cli|entry|hosting|testing)\//,
  /^src\/kernel\/(auth|client|replica|storage|time)\//,
  /^src\/services\/(app|channels|common|edge)\//,
  /^src\/services\/(kv|jobs|locks)\/client\//,
  /^src\/services\/commit\/client\.ts/,
  /^src\/services\/locks\/(recipes\/|cluster-locks\.ts$)/,
];

/** Where the name of a runtime may be written at all. */
const hands = [
  // Socket.IO hands its users Buffers.
  /^src\/adapters\/socket\.io\/parts/,
  /^transports\/builtin/,
  /^transports\/websocket/,
  /^src\/kernel\/storage\/file/,
  /^src\/(entry|cli(?!\/offline)|hosting\/(setup|host)|testing\/conformance)\//,
];

const impureNames = new Set([
  "Date",
  "performance",
  "Temporal",
  "setTimeout",
  "setInterval",
  "setImmediate",
  "clearTimeout",
  "clearInterval",
  "queueMicrotask",
  "crypto",
  "Promise",
  "console",
  "globalThis",
  "fetch",
  "WebSocket",
  "WeakRef",
  "FinalizationRegistry",
  // Locales differ between engines and machines.
  "Intl",
]);

const impureProperty = /^(localeCompare|toLocale\w*)$/;
const runtimeNames = new Set(["Deno", "Bun", "process", "Buffer"]);

/** Clocks, timers, randomness, I/O and waiting in the core: replicas would differ. */
export function impurities(source: Source): string[] {
  if (outsideCore.some((place) => place.test(source.path))) return [];
  if (!core.some((place) => place.test(source.path))) return [`${source.path}: purity.ts does not know this folder`];
  const found: string[] = [];
  walk(source.tree, (node) => {
    const name = impurityOf(node);
    if (name !== undefined && !isContract(source, node) && !isDateValue(source, node))
      found.push(`${lineOf(source, node)}: ${name} in the core`);
  });
  return found;
}

/** The storage and transport contracts are types over promises; their place is with the shared words. */
function isContract({ path }: Source, node: ts.Node): boolean {
  return path.startsWith("src/kernel/protocol/") && ts.isTypeReferenceNode(node.parent) && node.getText() === "Promise";
}

/** The codec, the end of an upgrade's wait, the type of a row, copies of a state, and the `at` of `ctx.addJob`. */
const carriesDates = [
  "src/kernel/protocol/codec/values.ts",
  "src/kernel/protocol/hold-text.ts",
  "src/kernel/machine/definitions/carried.ts",
  "src/kernel/machine/definitions/definition.ts",
  "src/services/jobs/machine/outbox.ts",
  "src/kernel/machine/plain/data.ts",
  "src/kernel/machine/plain/leaf-guard.ts",
  "src/kernel/machine/tables/table.ts",
];

/** Dates are values that the codec carries, and a clock only when no moment is given. */
function isDateValue({ path }: Source, node: ts.Node): boolean {
  const { parent } = node;
  if (!carriesDates.includes(path) || !ts.isIdentifier(node) || node.text !== "Date") return false;
  if (ts.isTypeReferenceNode(parent)) return true;
  if (ts.isPropertyAccessExpression(parent)) return parent.name.text === "prototype";
  if (ts.isBinaryExpression(parent)) return parent.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword;
  const [moment] = ts.isNewExpression(parent) ? (parent.arguments ?? []) : [];
  return moment !== undefined && !ts.isSpreadElement(moment);
}

function impurityOf(node: ts.Node): string | undefined {
  if (node.kind === ts.SyntaxKind.AsyncKeyword) return "async";
  if (ts.isAwaitExpression(node)) return "await";
  if (ts.isForOfStatement(node) && node.awaitModifier !== undefined) return "for await";
  if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) return "import()";
  if (ts.isPropertyAccessExpression(node)) {
    if (node.expression.getText() === "Math" && node.name.text === "random") return "Math.random";
    if (impureProperty.test(node.name.text)) return node.name.text;
  }
  return isReference(node) && impureNames.has(node.text) ? node.text : undefined;
}

/** Names of one runtime outside the few files that meet the runtime. */
export function runtimeNamesIn(source: Source): string[] {
  if (hands.some((place) => place.test(source.path))) return [];
  const found = importsOf(source)
    .filter(({ specifier }) => /^(node|bun|deno|npm|jsr):/.test(specifier))
    .map(({ specifier }) => `${source.path}: imports ${specifier}`);
  walk(source.tree, (node) => {
    if (isReference(node) && runtimeNames.has(node.text) && !isOwnProcess(node))
      found.push(`${lineOf(source, node)}: ${node.text}`);
  });
  return found;
}

/** `process` is a fair name for a function of our own; the runtime's is an object. */
function isOwnProcess(node: ts.Identifier): boolean {
  return node.text === "process" && !ts.isPropertyAccessExpression(node.parent);
}

/** A use of a free name or a type of that name: not a property, a key, a parameter or a label. */
function isReference(node: ts.Node): node is ts.Identifier {
  if (!ts.isIdentifier(node)) return false;
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent)) return parent.expression === node;
  if (ts.isQualifiedName(parent)) return parent.left === node;
  if (ts.isShorthandPropertyAssignment(parent)) return true;
  if (ts.isBindingElement(parent)) return parent.initializer === node;
  const named = parent as { name?: ts.Node };
  return named.name !== node;
}
