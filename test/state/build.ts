// Bundles the built-in machines of a checkout, with their private fields made readable: `#name` becomes `$name`.
import { copyFileSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";
import { SMALL_LIMITS } from "./small-limits.ts";

export const MACHINE_SOURCE = /src\/(jobs\/machine|locks\/machine|kv(?!\/client)|gateway|commit(?!\/client))\/.*/;

/** Both bundles have the same text, so their coverage can be added up. */
const LIMIT_FUNCTION = `const limitOfBuild = (real, small) => (import.meta.url.endsWith("small.mjs") ? small : real);`;

const ENTRY = `
  export { builtInMachines } from "./src/host/machines.ts";
  export { errorOf as commitErrorOf } from "./src/commit/calls.ts";
  export { commitSchema } from "./src/commit/executor.ts";
  export { GATEWAY_MACHINE, gatewaySchemas } from "./src/gateway/calls.ts";
  export { withSystem } from "./src/gateway/system.ts";
  export { storeOf } from "./src/kv/state.ts";
  export { command, defineMachine } from "./src/machine/define.ts";
  export { replicated } from "./src/machine/replicated.ts";
  export { MachineError } from "./src/protocol/errors.ts";
`;

/** Releases have these files of the jobs machine in different folders. */
const MOVED = { "starting.ts": "nextJob, freeSlotsOf", "journal.ts": "Journal", "rows.ts": "keyOf" };

/** The names that releases up to 0.11.0 have for what the checks call. */
const RENAMED = { roomOf: "freeSlotsOf", sessionRoom: "freeInSession" };

/** The result has a second build as `small`, with the small limits. `edit` may change the text of each source file. */
export async function buildOf(folder = root, edit = (text: string) => text) {
  const outfile = join(bundleFolder(), "machines.mjs");
  const lowered = new Set<string>();
  const opened = ({ path }) => ({
    loader: "ts",
    contents: edit(readFileSync(path, "utf8"))
      .replaceAll(new RegExp(`\\b(${Object.keys(RENAMED).join("|")})\\b`, "g"), (name) => RENAMED[name])
      .replaceAll(/(?<=[\s.*])#(?=[a-z])/g, "$")
      .replaceAll(/^((?:export )?const (\w+)(?:: number)? = )(\d.*);$/gm, (line, head, name, value) => {
        if (!(name in SMALL_LIMITS && MACHINE_SOURCE.test(path))) return line;
        lowered.add(name);
        return `${head}limitOfBuild(${value}, ${SMALL_LIMITS[name]});`;
      })
      .replace(/^const commitSchema\b/m, "export $&"),
  });
  const files = readdirSync(join(folder, "src/jobs/machine"), { recursive: true }) as string[];
  const moved = Object.entries(MOVED).map(
    ([name, members]) =>
      `export { ${members} } from "./src/jobs/machine/${files.find((file) => basename(file) === name)}";`,
  );
  if (existsSync(join(folder, "src/commit/job-call.ts")))
    moved.push(`export { jobCallSchema } from "./src/commit/job-call.ts";`);
  await build({
    ...FOR_NODE,
    stdin: { contents: ENTRY + moved.join("\n"), resolveDir: folder },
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
