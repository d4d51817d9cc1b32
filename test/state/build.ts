// Bundles the built-in machines of a checkout, with their private fields made readable: `#name` becomes `$name`.
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { inLayoutOf } from "../compat/layout.ts";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";
import { SMALL_LIMITS } from "./small-limits.ts";

export const MACHINE_SOURCE =
  /src\/(?:services\/)?(jobs\/machine|locks\/machine|kv(?!\/client)|gateway|commit(?!\/client))\/.*/;

/** Both bundles have the same text, so their coverage can be added up. */
const LIMIT_FUNCTION = `const limitOfBuild = (real, small) => (import.meta.url.endsWith("small.mjs") ? small : real);`;

const ENTRY = `
  export { builtInMachines } from "./src/hosting/host/machines.ts";
  export { errorOf as commitErrorOf } from "./src/services/commit/calls.ts";
  export { commitSchema } from "./src/services/commit/executor.ts";
  export { jobCallSchema } from "./src/services/commit/job-call.ts";
  export { GATEWAY_MACHINE, gatewaySchemas } from "./src/services/gateway/calls.ts";
  export { withSystem } from "./src/services/assembly/machines.ts";
  export { Journal } from "./src/services/jobs/machine/journal/journal.ts";
  export { keyOf } from "./src/services/jobs/machine/state/rows.ts";
  export { freeSlotsOf, nextJob } from "./src/services/jobs/machine/workers/starting.ts";
  export { storeOf } from "./src/services/kv/state.ts";
  export { command, defineMachine } from "./src/kernel/machine/definitions/define.ts";
  export { replicated } from "./src/kernel/machine/replicated.ts";
  export { MachineError } from "./src/kernel/protocol/errors.ts";
`;

/** The result has a second build as `small`, with `limits`. `edit` may change the text of each source file. */
export async function buildOf(folder = root, edit = (text: string) => text, limits: object = SMALL_LIMITS) {
  const outfile = join(bundleFolder(), "machines.mjs");
  const lowered = new Set<string>();
  const opened = ({ path }) => ({
    loader: "ts",
    contents: edit(readFileSync(path, "utf8"))
      .replaceAll(/(?<=[\s.*])#(?=[a-z])/g, "$")
      .replaceAll(/^((?:export )?const (\w+)(?:: number)? = )(\d.*);$/gm, (line, head, name, value) => {
        if (!(name in limits && MACHINE_SOURCE.test(path))) return line;
        lowered.add(name);
        return `${head}limitOfBuild(${value}, ${limits[name]});`;
      })
      .replace(/^const commitSchema\b/m, "export $&"),
  });
  await build({
    ...FOR_NODE,
    stdin: { contents: inLayoutOf(folder, ENTRY), resolveDir: folder },
    outfile,
    sourcemap: true,
    banner: { js: LIMIT_FUNCTION },
    plugins: [{ name: "open", setup: (builder) => builder.onLoad({ filter: /\.ts$/ }, opened) }],
  });
  const smallFile = join(outfile, "../small.mjs");
  copyFileSync(outfile, smallFile);
  const load = async (file: string) => ({ file, ...(await import(pathToFileURL(file).href)) });
  return { ...(await load(outfile)), small: await load(smallFile), lowered };
}
