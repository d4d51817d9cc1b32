// A call that returns `Steps` does nothing until they are run. Without its `yield*` it would skip a step of the
// recovery, and pass both the compiler and the linter.
import { join } from "node:path";
import ts from "typescript";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../runtimes.ts";
import { programOf } from "./sample-types.ts";
import { lineOf, published, source, walk } from "./source.ts";

const planted = source(
  "src/kernel/storage/planted.ts",
  `import { call, closeQuietly, ignoringFailure, runAsync, type Steps } from "./steps.ts";
  export function* slips(log: { seal(): Steps }, spare: typeof log | undefined, isOpen: boolean) {
    closeQuietly(); // dropped
    log.seal(); // dropped
    spare?.seal(); // dropped
    void call(() => {}); // dropped
    isOpen ? log.seal() : undefined; // dropped
    isOpen && log.seal(); // dropped
    if (log.seal()) return; // dropped
    [log].forEach((one) => one.seal()); // dropped
    yield log.seal(); // dropped
    if (isOpen) return log.seal(); // dropped
    yield* log.seal();
    yield* (isOpen ? log.seal() : closeQuietly());
    yield* ignoringFailure(log.seal());
    const later = log.seal();
    return [() => runAsync(later), (): Steps => log.seal()];
  }
  export async function awaited() {
    await closeQuietly(); // dropped
  }`,
);

// Only the folders that use the storage are checked, because the whole source would take much longer.
const folderOf = ({ path }) => path.split("/")[1];
const folders = new Set(published.filter(({ text }) => text.includes('/storage/steps.ts"')).map(folderOf)).add(
  "storage",
);
const users = published.filter((file) => folders.has(folderOf(file)));

const program = programOf(
  [...users, planted].map(({ path }) => join(root, path)),
  new Map([[join(root, planted.path), planted.text]]),
);
const checker = program.getTypeChecker();

function returnsSteps(call) {
  const type = checker.getNonNullableType(checker.getTypeAtLocation(call));
  return type.symbol?.name === "Generator" && checker.getTypeArguments(type)[0].aliasSymbol?.name === "Call";
}

/** Steps are run by `yield*`, or handed to code that can run them. */
function isUsed(node) {
  const { parent } = node;
  const isChoice =
    ts.isConditionalExpression(parent) || parent.operatorToken?.kind === ts.SyntaxKind.QuestionQuestionToken;
  if (isChoice || ts.isParenthesizedExpression(parent)) return isUsed(parent);
  if (ts.isYieldExpression(parent)) return parent.asteriskToken !== undefined;
  if (!ts.isReturnStatement(parent) && !ts.isArrowFunction(parent))
    return ts.isCallExpression(parent) || ts.isVariableDeclaration(parent);
  const isIgnored = checker.getContextualType(node)?.flags === ts.TypeFlags.Void;
  return !isIgnored && ts.findAncestor(node, ts.isFunctionLike).asteriskToken === undefined;
}

function callsIn({ path }) {
  const tree = program.getSourceFile(join(root, path));
  const calls = [];
  walk(tree, (node) => {
    if (ts.isCallExpression(node) && returnsSteps(node))
      calls.push({ place: lineOf({ path, tree }, node), isUsed: isUsed(node) });
  });
  return calls;
}

const dropped = (calls) => calls.filter(({ isUsed }) => !isUsed).map(({ place }) => place);

test("every call that returns Steps runs them or hands them on", () => {
  const calls = users.flatMap(callsIn);
  assert.ok(calls.length > 100, `only ${calls.length} calls were found`);
  assert.equal(dropped(calls), []);
});

test("each way to drop Steps is found", () => {
  const lines = planted.text.split("\n");
  const marked = lines.flatMap((line, index) => (line.endsWith("// dropped") ? [`${planted.path}:${index + 1}`] : []));
  assert.equal(dropped(callsIn(planted)), marked);
});

test.run();
