// The kernel names no service in an import, an identifier or a string. Comments may give one as an example.
import ts from "typescript";
import { lineOf, type Source, walk } from "./source.ts";

const SERVICE_WORD = /^(locks?|leases?|kv|fences?|jobs?|workers?|channels?|gateway|edge)$/;

/** Public types and error codes. */
const PUBLIC_NAMES = /\b(addJob|JobAdder|LockLost|Job(Cancelled|DataDropped|Failed|NotFound|OutOfRoom))\b/g;

/** Where a word has its ordinary meaning: the lock of a data directory, and the runtimes' own names. */
const HOMONYMS: readonly (readonly [place: RegExp, words: RegExp])[] = [
  [/\/storage\/|\/replica\/net\/outbox\.ts$/, /^(locks?|leases?|worker)$/],
  [/\/time\//, /^(channel|edge|workers)$/],
];

export function serviceNamesIn(source: Source): string[] {
  const isHomonym = (word: string) => HOMONYMS.some(([place, words]) => place.test(source.path) && words.test(word));
  const found: string[] = [];
  walk(source.tree, (node) => {
    if (!ts.isMemberName(node) && !ts.isLiteralExpression(node) && !ts.isTemplateLiteralToken(node)) return;
    const words = node.text.replaceAll(PUBLIC_NAMES, " ").match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g) ?? [];
    for (const word of words.map((one) => one.toLowerCase()))
      if (SERVICE_WORD.test(word) && !isHomonym(word)) found.push(`${lineOf(source, node)}: ${word}`);
  });
  return found;
}
