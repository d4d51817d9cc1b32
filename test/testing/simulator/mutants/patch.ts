/**
 * Applies a mutant's patches to the sources. Matching compares tokens, so formatting and comments never break a patch.
 * @module
 */
import { readFile } from "node:fs/promises";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

export interface Patch {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** Code that occurs in the file exactly once, apart from white space, comments and trailing commas. */
  readonly find: string;
  readonly replace: string;
}

export interface Range {
  readonly start: number;
  readonly end: number;
}

export const ROOT: string = fileURLToPath(new URL("../../../../", import.meta.url));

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
export function locate(text: string, { file, find }: Patch): Range {
  const matches = [...blankComments(text).matchAll(patternOf(find))];
  if (matches.length !== 1) throw new Error(`a patch of ${file} matches ${matches.length} times: ${find}`);
  const [{ 0: found, index }] = matches;
  return { start: index, end: index + found.length };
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
