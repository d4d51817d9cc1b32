/**
 * Applies a mutant's patches to the sources. Matching compares tokens, so formatting and comments never break a patch.
 * @module
 */
import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import ts from "typescript";

export interface Patch {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** The function, method or class to search. The default is the whole file. */
  readonly within?: string;
  /** Code that occurs there exactly once, apart from white space, comments and trailing commas. */
  readonly find: string;
  readonly replace: string;
}

export interface Range {
  readonly start: number;
  readonly end: number;
}

export const ROOT: string = fileURLToPath(new URL("../../../", import.meta.url));

/** The patched text of each file that has patches, by its absolute path. */
export async function patchedFiles(patches: readonly Patch[]): Promise<ReadonlyMap<string, string>> {
  const texts = new Map<string, string>();
  for (const patch of patches) {
    const path = resolve(ROOT, patch.file);
    const text = texts.get(path) ?? (await readFile(path, "utf8"));
    const { start, end } = locate(text, patch);
    texts.set(path, text.slice(0, start) + patch.replace + text.slice(end));
  }
  return texts;
}

/** @throws unless the patch matches exactly once */
export function locate(text: string, { file, within, find }: Patch): Range {
  const scopes = within === undefined ? [{ start: 0, end: text.length }] : declarationsOf(within, text);
  const code = blankComments(text);
  const matches = scopes.flatMap(({ start, end }) =>
    [...code.slice(start, end).matchAll(patternOf(find))].map((match) => ({
      start: start + match.index,
      end: start + match.index + match[0].length,
    })),
  );
  if (matches.length === 1) return matches[0]!;
  throw new Error(`a patch of ${within ?? "the file"} in ${file} matches ${matches.length} times: ${find}`);
}

const STRING_OR_COMMENT = /"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`|(\/\/.*|\/\*[\s\S]*?\*\/)/g;

/** Keeps every offset. */
function blankComments(text: string): string {
  return text.replace(STRING_OR_COMMENT, (all, comment) => (comment === undefined ? all : " ".repeat(all.length)));
}

function patternOf(find: string): RegExp {
  const code = blankComments(find).replace(/,(?=\s*[)\]}])/g, "");
  const tokens = (code.match(/\w+|\S/g) ?? []).map((token, index) => {
    if (/\w/.test(token)) return `\\b${token}\\b`;
    return index > 0 && ")]}".includes(token) ? `(?:,\\s*)?\\${token}` : `\\${token}`;
  });
  return new RegExp(tokens.join("\\s*"), "g");
}

/** By text, because many mutants patch the same file. */
const trees = new Map<string, ts.SourceFile>();

function declarationsOf(name: string, text: string): Range[] {
  const found: Range[] = [];
  const visit = (node: ts.Node): void => {
    const declares = ts.isFunctionLike(node) || ts.isClassLike(node) || holdsFunction(node);
    const declared = ts.isConstructorDeclaration(node) ? "constructor" : (node as ts.NamedDeclaration).name?.getText();
    if (declares && declared === name) found.push({ start: node.getStart(), end: node.end });
    else ts.forEachChild(node, visit);
  };
  if (!trees.has(text)) trees.set(text, ts.createSourceFile("patched.ts", text, ts.ScriptTarget.Latest, true));
  visit(trees.get(text)!);
  return found;
}

function holdsFunction(node: ts.Node): boolean {
  const { initializer } = node as ts.VariableDeclaration;
  return initializer !== undefined && ts.isFunctionLike(initializer);
}
