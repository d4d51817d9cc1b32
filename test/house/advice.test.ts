// A message advises changing an option only if the manual allows that, and then names what must change with it.

import ts from "typescript";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commands } from "../../src/cli/command-list.ts";
import { CORE_OPTIONS } from "../../src/kernel/protocol/options.ts";
import { lineOf, published, readFile, type Source, source, walk } from "./source.ts";

const MEMORY = /\b(heap|memory)\b/;
/** What advice about each option of a node must also say. An option that is missing here is never advised. */
const CONDITIONS = {
  suspectMs: /on all nodes.*sessionTtlMs/,
  upgradeAfterMs: /roll(ing)? back|way back/,
  acceptResultsThrough: /changes what clients were told/,
  allowAnonymous: /every right|remove the secret|until all of them have it|admit anyone/,
  maxStateBytes: MEMORY,
  maxSessions: MEMORY,
  maxSubscriptions: MEMORY,
  maxClients: MEMORY,
  maxPendingBytes: MEMORY,
  minSessionTtlMs: /range/,
  maxSessionTtlMs: /range/,
};
/** The flags of the runtimes. */
const FOREIGN_FLAGS = ["allow-env", "allow-net", "allow-read", "max-old-space-size"];

const flagOf = (name: string) => CORE_OPTIONS[name]?.flag ?? name.replace(/[A-Z]/g, (one) => `-${one.toLowerCase()}`);
const NODE_OPTIONS = [...Object.keys(CORE_OPTIONS), "maxClients", "allowAnonymous"];
const VERB = "(?:raise|lower|increase|decrease|reduce|change|set|pass|give|use|(?:re)?start|widen)";
const adviceOn = (name: string) => new RegExp(`\\b${VERB} [^.;:]*(?:\\b${name}\\b|--${flagOf(name)}\\b)`, "i");

/** The text of a literal or of a sum of them, with the literals inside its placeholders. */
function textOf(node: ts.Node): string | undefined {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (ts.isParenthesizedExpression(node)) return textOf(node.expression);
  if (ts.isTemplateExpression(node))
    return (
      node.head.text + node.templateSpans.map((span) => (textOf(span.expression) ?? "X") + span.literal.text).join("")
    );
  const isSum = ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.PlusToken;
  const parts = isSum
    ? [node.left, node.right]
    : ts.isConditionalExpression(node)
      ? [node.whenTrue, node.whenFalse]
      : [];
  const texts = parts.map(textOf);
  return texts.some(Boolean) ? texts.map((text) => text ?? "X").join(isSum ? "" : " or ") : undefined;
}

function messagesIn(file: Source): { place: string; text: string }[] {
  const found = [];
  const inside = new Set<ts.Node>();
  walk(file.tree, (node) => {
    const text = inside.has(node) ? undefined : textOf(node);
    if (text === undefined) return;
    walk(node, (part) => inside.add(part));
    if (text.includes(" ")) found.push({ place: lineOf(file, node), text });
  });
  return found;
}

function unsafeAdviceIn(messages: ReturnType<typeof messagesIn>): string[] {
  return NODE_OPTIONS.flatMap((name) => {
    const advice = adviceOn(name);
    const unsafe = messages.filter(({ text }) => advice.test(text) && !CONDITIONS[name]?.test(text));
    return unsafe.map(({ place }) => `${place}: ${name}`);
  });
}

const mentions = new RegExp(`${NODE_OPTIONS.join("|")}| --[a-z]`);
const messages = published
  .filter(({ path, text }) => !path.includes(".generated.") && mentions.test(text))
  .flatMap(messagesIn);

test("advice to change an option of a node names what must go with it", () => {
  assert.equal(unsafeAdviceIn(messages), []);
});

test("no option that the manual requires to be equal on all nodes may be advised", () => {
  const rows = ["limits", "options"].flatMap((page) => readFile(`docs/reference/${page}.md`).split("\n"));
  const fixed = rows.filter((row) => /(equal|the same) on all nodes/.test(row)).map((row) => row.split("`")[1]);
  assert.ok(fixed.includes("maxBodyBytes"));
  for (const name of fixed) assert.not(name in CONDITIONS, name);
});

test("unsafe advice is found, also by its flag and across literals, and a mere mention is not", () => {
  const found = (code: string) => unsafeAdviceIn(messagesIn(source("x.ts", code)));
  assert.equal(found('f("return less, or raise maxBodyBytes")'), ["x.ts:1: maxBodyBytes"]);
  assert.equal(found('f("Lower " + (a ? "--min-copies" : "it"))'), ["x.ts:1: minCopies"]);
  assert.equal(found('f("raise maxSessions")'), ["x.ts:1: maxSessions"]);
  assert.equal(found('f("raise maxSessions and the heap limit", "send less: the limit is maxBodyBytes")'), []);
});

test("every flag that a message names exists", () => {
  const known = new Set([
    "help",
    "version",
    ...FOREIGN_FLAGS,
    ...commands.flatMap(({ options }) => Object.keys(options)),
  ]);
  const unknown = messages.flatMap(({ place, text }) =>
    [...text.matchAll(/(?<=[ (])--([a-z][a-z-]*[a-z])(?![\w*-])/g)].flatMap(([, flag]) =>
      known.has(flag) ? [] : `${place}: --${flag}`,
    ),
  );
  assert.equal(unknown, []);
});

test.run();
