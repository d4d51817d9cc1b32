// The checkout as the house rules see it: its files, their syntax trees and their imports.
import { existsSync, globSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import ts from "typescript";
import { root } from "../runtimes.ts";

export interface Source {
  /** From the root of the checkout, with forward slashes. */
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
}

export interface Import {
  readonly specifier: string;
  /** The file it names, or undefined for a package. */
  readonly target: string | undefined;
  readonly typeOnly: boolean;
  readonly dynamic: boolean;
}

/** The rules take sources, not paths, so that a test can plant a violation. */
export function source(path: string, text: string): Source {
  let tree: ts.SourceFile | undefined;
  return {
    path,
    text,
    // Parsing all sources takes seconds, and most suites need few trees.
    get tree() {
      return (tree ??= ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
    },
  };
}

export function readSource(path: string): Source {
  return source(path, readFile(path));
}

export function readFile(path: string): string {
  return readFileSync(join(root, path), "utf8");
}

/** All TypeScript files under these files and folders, sorted. */
export function readSources(...places: string[]): Source[] {
  return places.flatMap(filesUnder).sort().map(readSource);
}

/** Published code: what the import rules and the rules of the core are about. */
export const published: readonly Source[] = readSources("mod.ts", "src", "transports");

function filesUnder(place: string): string[] {
  if (!existsSync(join(root, place))) return [];
  if (place.endsWith(".ts")) return [place];
  const names = globSync(`${place}/**/*.ts`, { cwd: root, exclude: ["**/node_modules"] });
  return names.map((name) => name.replaceAll("\\", "/"));
}

export function importsOf({ path, tree }: Source): Import[] {
  const found: Import[] = [];
  const add = (specifier: ts.Expression | undefined, typeOnly: boolean, dynamic: boolean): void => {
    if (specifier === undefined || !ts.isStringLiteralLike(specifier)) return;
    found.push({ specifier: specifier.text, target: targetOf(path, specifier.text), typeOnly, dynamic });
  };
  walk(tree, (node) => {
    if (ts.isImportDeclaration(node)) add(node.moduleSpecifier, node.importClause?.isTypeOnly === true, false);
    if (ts.isExportDeclaration(node)) add(node.moduleSpecifier, node.isTypeOnly, false);
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add(node.arguments[0], false, true);
    }
    if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) {
      add(node.argument.literal as ts.Expression, true, false);
    }
  });
  return found;
}

export function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  visit(node);
  ts.forEachChild(node, (child) => walk(child, visit));
}

export function lineOf({ path, tree }: Source, node: ts.Node): string {
  return `${path}:${tree.getLineAndCharacterOfPosition(node.getStart()).line + 1}`;
}

function targetOf(from: string, specifier: string): string | undefined {
  return specifier.startsWith(".") ? posix.join(posix.dirname(from), specifier) : undefined;
}
