// Lists what a program can name in the public types of a checkout, as the compiler sees them.
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import ts from "typescript";
import { root } from "../runtimes.ts";

/** The union of all releases' members. See pin-members.ts. */
export const RELEASED_MEMBERS = join(root, "test/compat/released-members.txt");

/** Bounds the descent into recursive types. */
const MAX_DEPTH = 4;

/**
 * Maps `ENTRY:NAME` to paths such as `.member`, `.optional?`, `.method(0).option`, `.method().result` and `="literal"`.
 * A path continues through anonymous types and unions, and ends at an interface or class, which has its own entry.
 * With `wanted`, only those paths are followed, but through any type, so that naming an anonymous type removes none.
 */
export function publicMembers(
  folder: string,
  wanted?: ReadonlyMap<string, readonly string[]>,
): Map<string, Set<string>> {
  const entries = Object.entries<string>(JSON.parse(readFileSync(join(folder, "deno.json"), "utf8")).exports);
  // The types of Node and the DOM are left out: they are not pinned, and take long to parse.
  const options = { strict: true, lib: ["lib.esnext.d.ts"], module: ts.ModuleKind.Preserve, types: [] };
  const host = { ...ts.createCompilerHost(options), jsDocParsingMode: ts.JSDocParsingMode.ParseNone };
  host.fileExists = (file) => !file.endsWith(".d.ts") && ts.sys.fileExists(file);
  const program = ts.createProgram(
    entries.map(([, file]) => join(folder, file)),
    options,
    host,
  );
  const checker = program.getTypeChecker();
  const isOurs = (node: ts.Node) => /^(src|transports|mod\.ts)/.test(relative(folder, node.getSourceFile().fileName));
  const isPublic = (member: ts.Symbol) =>
    !member.name.startsWith("#") &&
    member.name !== "prototype" &&
    (member.declarations ?? []).every(
      (node) => isOurs(node) && !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private),
    );

  function collect(key: string, type: ts.Type, path: string, depth: number): void {
    const descend = (inner: ts.Type, step: string) => collect(key, inner, path + step, depth + 1);
    const paths = members.get(key)!;
    if (path !== "") paths.add(path);
    if (wanted !== undefined && !wanted.get(key)?.some((one) => one !== path && one.startsWith(path))) return;
    const name = type.aliasSymbol ?? type.symbol;
    const { Interface, Class, TypeAlias } = ts.SymbolFlags;
    const isWrapper = checker.isArrayType(type) || type.symbol?.name === "Promise";
    if (wanted === undefined && depth > 0 && !isWrapper && name?.flags & (Interface | Class | TypeAlias)) return;
    if (type.isStringLiteral()) paths.add(`${path}="${encodeURIComponent(type.value)}"`);
    else if (type.isUnion()) for (const part of type.types) collect(key, part, path, depth);
    else if (depth === MAX_DEPTH) return;
    else if (isWrapper) descend(checker.getTypeArguments(type as ts.TypeReference)[0]!, "<>");
    else {
      for (const member of type.getProperties().filter(isPublic)) {
        const mark = member.flags & ts.SymbolFlags.Optional ? "?" : "";
        // The compiler's name for a symbol key ends with a number that differs between programs.
        descend(
          checker.getTypeOfSymbol(member),
          `.${member.name.replace(/^__(@\w+)@\d+$/, "$1").replaceAll(" ", "_")}${mark}`,
        );
      }
      for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
        for (const [at, parameter] of signature.parameters.entries())
          descend(checker.getTypeOfSymbol(parameter), `(${at})`);
        descend(signature.getReturnType(), "()");
      }
    }
  }

  const members = new Map<string, Set<string>>();
  for (const [entry, file] of entries) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(join(folder, file))!)!;
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isTypeOnly = exported.declarations?.some(ts.isTypeOnlyExportDeclaration);
      const key = `${entry}:${exported.name}`;
      members.set(key, new Set());
      if (symbol.flags & ts.SymbolFlags.Type) collect(key, checker.getDeclaredTypeOfSymbol(symbol), "", 0);
      if (symbol.flags & ts.SymbolFlags.Value && !isTypeOnly) collect(key, checker.getTypeOfSymbol(symbol), "value", 0);
    }
  }
  return members;
}
