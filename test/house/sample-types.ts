import { dirname, join } from "node:path";
import ts from "typescript";
import { root } from "../runtimes.ts";
import type { Sample } from "./samples.ts";

/** What the compiler says of the samples, each a module of its own that sees the package under its public names. */
export function problemsOf(samples: readonly Sample[]): string[] {
  const files = new Map(samples.map((sample, index) => [join(root, "test", `sample-${index}`, "sample.ts"), sample]));
  const texts = [...files].flatMap(([file, { code, modules }]) =>
    Object.entries({ ...modules, "sample.ts": code }).map(([name, text]) => [join(dirname(file), name), text] as const),
  );
  const program = programOf([...files.keys()], new Map(texts));
  return [...files].flatMap(([file, { place }]) => {
    const source = program.getSourceFile(file);
    const found = [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)];
    return found.map(({ messageText }) => `${place}: ${ts.flattenDiagnosticMessageText(messageText, " ")}`);
  });
}

/** `texts` has the files that are not on the disk. */
export function programOf(paths: readonly string[], texts: ReadonlyMap<string, string>): ts.Program {
  return ts.createProgram(paths, readersOptions(), hostOf(texts));
}

/** Our strictness, without what is only asked of code that is published. */
function readersOptions(): ts.CompilerOptions {
  const { config } = ts.readConfigFile(join(root, "tsconfig.json"), ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root);
  const looser = { declaration: false, isolatedDeclarations: false, noUnusedLocals: false, noUnusedParameters: false };
  return { ...options, ...looser };
}

function hostOf(files: ReadonlyMap<string, string>): ts.CompilerHost {
  const host = ts.createCompilerHost({});
  const readFile = (file: string): string | undefined => files.get(file) ?? ts.sys.readFile(file);
  return {
    ...host,
    fileExists: (file) => files.has(file) || host.fileExists(file),
    directoryExists: (folder) => /sample-\d+/.test(folder) || ts.sys.directoryExists(folder),
    readFile,
    getSourceFile: (file, version) => {
      const text = readFile(file);
      return text === undefined ? undefined : ts.createSourceFile(file, text, version);
    },
  };
}
