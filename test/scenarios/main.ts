// `npm run scenarios`: plays scenarios 0 to 16 on real processes, and prints the views that each went through.
import { parseArgs } from "node:util";
import { killAll, runCommand } from "../gate/process.ts";
import { judgeSuite } from "../gate/report.ts";
import { thisRuntime } from "../runtimes.ts";

const FILES = [
  ...Array(8).fill("test/scenarios/views.release.ts"),
  ...Array(9).fill("test/scenarios/replication.release.ts"),
];
/** Longer than the limits within a scenario, which name the step that hangs. */
const LIMIT_MS = 20 * 60_000;

const USAGE = `npm run scenarios -- [NUMBER ...]

  NUMBER  play only these scenarios, of 0 to ${FILES.length - 1}`;

const LEGEND = `Each node is a process, on Node, Bun and Deno in turn. A view is in braces, and a star marks its primary.
From scenario 8 on, clients compete for cached locks meanwhile, and check that no two hold one at once.
`;

function readArguments(): { help: boolean; numbers: number[] } {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { help: { type: "boolean", default: false } },
  });
  const all = [...FILES.keys()];
  const unknown = positionals.find((text) => !all.map(String).includes(text));
  if (unknown !== undefined) throw new Error(`there is no scenario "${unknown}"`);
  return { help: values.help, numbers: positionals.length > 0 ? positionals.map(Number) : all };
}

/** Returns whether the scenario passed. One that has variants prints a line for each. */
async function play(number: number): Promise<boolean> {
  const env = {
    VIEWSTAMP_SCENARIO: `${number}:`,
    VIEWSTAMP_CACHE: "on",
    VIEWSTAMP_PRINT_VIEWS: "1",
  };
  const outcome = await runCommand([...thisRuntime().command, FILES[number]], { env, limitMs: LIMIT_MS });
  const { failed, reason } = judgeSuite(outcome);
  if (failed > 0) {
    console.log(`FAIL  ${number}: ${reason}\n${outcome.output.trim().replace(/^/gm, "      | ")}`);
    return false;
  }
  for (const [, json] of outcome.output.matchAll(/^VIEWS (\{.*\})$/gm)) {
    const { title, views } = JSON.parse(json!);
    console.log(`ok  ${title.replace(" (cache on)", "")}  ${views.map((view) => `{${view}}`).join(" -> ")}`);
  }
  return true;
}

async function main(): Promise<void> {
  const { help, numbers } = readArguments();
  if (help) return console.log(USAGE);
  console.log(LEGEND);
  let failed = 0;
  for (const number of numbers) if (!(await play(number))) failed++;
  if (failed > 0) process.exitCode = 1;
  console.log(`\n${numbers.length - failed} passed, ${failed} failed`);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
process.on("exit", killAll);

await main().catch((error: Error) => {
  console.error(`${error.message}\n\n${USAGE}`);
  process.exitCode = 2;
});
