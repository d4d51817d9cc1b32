// Renames symbols and moves files, together with their imports, the paths in the manual and the mutants' patches.
//
//   node --import tsx scripts/rename.ts <<END
//   src/a.ts OldName NewName     a declaration in that file: class, function, #field, property, parameter, ...
//   src/a.ts src/b/c.ts          a file or a folder
//   END
//
// Every line names the paths as they are before the run. A symbol's line renames each declaration of that name in the
// file or folder. Comments stay as they are. Run `npm run fix` afterwards.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import ts from "typescript";
import { locate, ROOT } from "../test/simulation/mutants/patch.ts";
import { MUTANTS } from "../test/simulation/mutants/table.ts";

interface Edit {
  readonly start: number;
  readonly from: string;
  readonly to: string;
  /** `to`, with what a shorthand property needs around it. */
  readonly text: string;
}

process.chdir(ROOT);
const read = (file: string): string => readFileSync(file, "utf8");
const isUnder = (file: string, path: string): boolean => file === path || file.startsWith(`${path}/`);
const files = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard"], { encoding: "utf8" })
  .split("\n")
  .filter((file) => existsSync(file));
const lines = readFileSync(0, "utf8")
  .split("\n")
  .map((line) => line.trim().split(/\s+/));

renameSymbols(lines.filter((words) => words.length === 3));
moveFiles(lines.filter((words) => words.length === 2));

function renameSymbols(renames: string[][]): void {
  if (renames.length === 0) return;
  const sources = files.filter((file) => file.endsWith(".ts"));
  const service = languageService(sources);
  const edits = new Map<string, Map<number, Edit>>();
  for (const [path = "", from = "", to = ""] of renames) {
    const declarations = sources.filter((file) => isUnder(file, path)).flatMap((f) => declarationsOf(service, f, from));
    if (declarations.length === 0) console.log(`${path} does not declare ${from}`);
    for (const [file, position] of declarations) {
      const options = { providePrefixAndSuffixTextForRename: false };
      for (const use of service.findRenameLocations(file, position, false, false, options) ?? []) {
        const name = relative(ROOT, use.fileName);
        if (!sources.includes(name)) continue;
        const { start } = use.textSpan;
        const text = `${use.prefixText ?? ""}${to}${use.suffixText ?? ""}`;
        edits.set(name, (edits.get(name) ?? new Map()).set(start, { start, from, to, text }));
      }
    }
  }
  const wordsInPatches = renamesInPatches(edits);
  for (const [file, byStart] of edits) writeFileSync(file, edited(read(file), [...byStart.values()]));
  for (const file of sources.filter((name) => isUnder(name, "test/simulation/mutants"))) {
    writeFileSync(file, withRenamedPatches(read(file), wordsInPatches));
  }
  console.log(`renamed symbols in ${edits.size} files`);
}

function languageService(sources: string[]): ts.LanguageService {
  const { options } = ts.parseJsonConfigFileContent(JSON.parse(read("tsconfig.json")), ts.sys, ROOT);
  const names = sources.map((file) => resolve(file));
  return ts.createLanguageService({
    ...ts.sys,
    useCaseSensitiveFileNames: () => true,
    getCompilationSettings: () => options,
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getProjectVersion: () => "0",
    getScriptFileNames: () => names,
    getScriptSnapshot: (file) => (existsSync(file) ? ts.ScriptSnapshot.fromString(read(file)) : undefined),
    getScriptVersion: () => "0",
  });
}

function declarationsOf(service: ts.LanguageService, file: string, name: string): [string, number][] {
  const found: [string, number][] = [];
  const visit = (node: ts.Node): void => {
    const declared = (node as ts.NamedDeclaration).name;
    const isUse =
      ts.isPropertyAccessExpression(node) ||
      ts.isImportSpecifier(node) ||
      ts.isExportSpecifier(node) ||
      ts.isBindingElement(node) ||
      (node.parent !== undefined && ts.isObjectLiteralExpression(node.parent));
    if (!isUse && declared?.getText() === name) found.push([resolve(file), declared.getStart()]);
    ts.forEachChild(node, visit);
  };
  const program = service.getProgram()!;
  program.getTypeChecker(); // Sets the nodes' parents.
  visit(program.getSourceFile(resolve(file))!);
  return found;
}

function edited(text: string, edits: Edit[]): string {
  return edits
    .sort((a, b) => b.start - a.start)
    .reduce((done, edit) => done.slice(0, edit.start) + edit.text + done.slice(edit.start + edit.from.length), text);
}

/** For each text of a patch, the renames that apply to it. */
function renamesInPatches(edits: Map<string, Map<number, Edit>>): Map<string, Edit[]> {
  const byText = new Map<string, Edit[]>();
  for (const patch of MUTANTS.flatMap(({ patches }) => patches)) {
    const inFile = [...(edits.get(patch.file)?.values() ?? [])];
    if (inFile.length === 0) continue;
    let inMatch: Edit[];
    try {
      const { start, end } = locate(read(patch.file), patch);
      inMatch = inFile.filter((edit) => edit.start >= start && edit.start < end);
    } catch {
      inMatch = inFile;
    }
    const onlyInReplacement = inFile.filter(({ from }) => !wordPattern(from).test(patch.find));
    byText.set(patch.find, inMatch);
    byText.set(patch.replace, [...inMatch, ...onlyInReplacement]);
    if (patch.within !== undefined) byText.set(patch.within, inFile);
  }
  return byText;
}

function withRenamedPatches(table: string, byText: Map<string, Edit[]>): string {
  const edits: Edit[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isStringLiteral(node) || ts.isTemplateLiteralToken(node)) {
      const isPart = ts.isTemplateLiteralToken(node) && !ts.isNoSubstitutionTemplateLiteral(node);
      const renames = isPart
        ? [...byText].flatMap(([text, inText]) => (text.includes(node.text) ? inText : []))
        : (byText.get(node.text) ?? []);
      const from = node.getText();
      const text = from.replace(/(\\n)|#?\w+/g, (word) => renames.find((edit) => edit.from === word)?.to ?? word);
      edits.push({ start: node.getStart(), from, to: text, text });
    }
    ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile("table.ts", table, ts.ScriptTarget.Latest, true));
  return edited(table, edits);
}

function wordPattern(word: string): RegExp {
  return new RegExp(`(?<![\\w#])${word}\\b`);
}

function moveFiles(moves: string[][]): void {
  if (moves.length === 0) return;
  const targets = new Map<string, string>();
  for (const [from = "", to = ""] of moves) {
    const moved = files.filter((file) => isUnder(file, from));
    if (moved.length === 0) throw new Error(`${from} does not exist`);
    for (const file of moved) targets.set(file, to + file.slice(from.length));
  }
  for (const target of targets.values()) if (existsSync(target)) throw new Error(`${target} exists`);
  for (const file of files.filter((name) => /\.(ts|mjs|js|json|md|yml|sh)$/.test(name))) {
    const text = withMovedPaths(file, targets);
    if (text !== read(file)) writeFileSync(file, text);
  }
  for (const [file, target] of targets) {
    mkdirSync(dirname(target), { recursive: true });
    renameSync(file, target);
  }
  console.log(`moved ${targets.size} files`);
}

/** Rewrites relative paths in strings and links, and paths that start at the root, at `src` or at `test`. */
function withMovedPaths(file: string, targets: Map<string, string>): string {
  const newFolder = dirname(targets.get(file) ?? file);
  return read(file).replace(/(?<![\w./-])[\w.-]+(?:\/[\w.-]*)+(?<!\w\.)/g, (path) => {
    if (!/^\.\.?\//.test(path)) {
      const base = ["", "src/", "test/"].find((prefix) => targets.has(prefix + path));
      if (base === undefined) return path;
      const target = targets.get(base + path)!;
      return target.startsWith(base) ? target.slice(base.length) : target;
    }
    const old = join(dirname(file), path);
    const isFile = files.includes(old);
    if (!targets.has(old) && !(targets.has(file) && isFile)) return path;
    const next = relative(newFolder, targets.get(old) ?? old);
    return next.startsWith(".") ? next : `./${next}`;
  });
}
