// Bundles the built-in machines of a checkout, with their private fields made readable: `#name` becomes `$name`.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";

const ENTRY = `
  export { builtInMachines } from "./src/cli/built-in.ts";
  export { errorOf as commitErrorOf } from "./src/commit/calls.ts";
  export { commitSchema } from "./src/commit/executor.ts";
  export { GATEWAY_MACHINE, gatewaySchemas } from "./src/gateway/calls.ts";
  export { withSystem } from "./src/gateway/system.ts";
  export { storeOf } from "./src/kv/state.ts";
  export { command, defineMachine } from "./src/machine/define.ts";
  export { replicated } from "./src/machine/replicated.ts";
  export { MachineError } from "./src/protocol/errors.ts";
`;

/** `edit` may change the text of each source file. */
export async function buildOf(folder = root, edit = (text: string) => text) {
  const outfile = join(bundleFolder(), "machines.mjs");
  const opened = ({ path }) => ({
    loader: "ts",
    contents: edit(readFileSync(path, "utf8"))
      .replaceAll(/(?<=[\s.*])#(?=[a-z])/g, "$")
      .replace(/^const commitSchema\b/m, "export $&"),
  });
  await build({
    ...FOR_NODE,
    stdin: { contents: ENTRY, resolveDir: folder },
    outfile,
    sourcemap: true,
    plugins: [{ name: "open", setup: (builder) => builder.onLoad({ filter: /\.ts$/ }, opened) }],
  });
  return { file: outfile, ...(await import(pathToFileURL(outfile).href)) };
}
