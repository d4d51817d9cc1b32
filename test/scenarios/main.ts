// `npm run scenarios`: plays scenarios 0 to 16 on real processes, and prints the views that each went through.
import { parseArgs } from "node:util";
import { killAll, runCommand } from "../gate/process.ts";
import { judgeSuite } from "../gate/report.ts";
import { thisRuntime } from "../runtimes.ts";

const FILES = [
  ...Array(8).fill("test/scenarios/views.scenario.ts"),
  ...Array(9).fill("test/scenarios/replication.scenario.ts"),
];
const LIMIT_MS = 180_000;
/** The most at which the nodes keep their default options. */
const USUAL_PATIENCE = "3";

const USAGE = `npm run scenarios -- [--patience=N] [NUMBER ...]

  NUMBER        play only these scenarios, of 0 to ${FILES.length - 1}
  --patience=N  multiply every time limit by N (default VIEWSTAMP_PATIENCE, or ${USUAL_PATIENCE});
                above ${USUAL_PATIENCE}, the nodes also wait longer before they suspect each other`;

const LEGEND = `Each node is a process, on Node, Bun and Deno in turn. A view is in braces, and a star marks its primary.
From scenario 8 on, clients compete for cached locks meanwhile, and check that no two hold one at once.
`;

function readArguments(): { help: boolean; patience: number; numbers: number[] } {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      patience: { type: "string", default: process.env["VIEWSTAMP_PATIENCE"] ?? USUAL_PATIENCE },
      help: { type: "boolean", default: false },
    },
  });
  const patience = Number(values.patience);
  if (!(patience > 0 && Number.isFinite(patience)))
    throw new Error(`--patience must be a positive number, not "${values.patience}"`);
  const all = [...FILES.keys()];
  const unknown = positionals.find((text) => !all.map(String).includes(text));
  if (unknown !== undefined) throw new Error(`there is no scenario "${unknown}"`);
  return { help: values.help, patience, numbers: positionals.length > 0 ? positionals.map(Number) : all };
}

/** Returns whether the scenario passed. One that has variants prints a line for each. */
async function play(number: number, patience: number): Promise<boolean> {
  const env = {
    VIEWSTAMP_SCENARIO: `${number}:`,
    VIEWSTAMP_PATIENCE: String(patience),
    VIEWSTAMP_CACHE: "on",
    VIEWSTAMP_PRINT_VIEWS: "1",
  };
  const outcome = await runCommand([...thisRuntime().command, FILES[number]], { env, limitMs: LIMIT_MS * patience });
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
  const { help, patience, numbers } = readArguments();
  if (help) return console.log(USAGE);
  console.log(LEGEND);
  const failed: number[] = [];
  // One at a time, because a node that lacks CPU is suspected, which adds a view.
  for (const number of numbers) if (!(await play(number, patience))) failed.push(number);
  if (failed.length > 0) {
    const again = `npm run scenarios -- --patience=${4 * patience} ${failed.join(" ")}`;
    console.log(`\nA busy machine can add a view or miss a time limit. To rule that out: ${again}`);
    process.exitCode = 1;
  }
  console.log(`\n${numbers.length - failed.length} passed, ${failed.length} failed`);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
process.on("exit", killAll);

await main().catch((error: Error) => {
  console.error(`${error.message}\n\n${USAGE}`);
  process.exitCode = 2;
});
