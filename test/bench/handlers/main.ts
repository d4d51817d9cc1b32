// A command that changes one entry and a query that reads one, through `open`, on the checkout and on a release in
// turns.
//
//   node test/bench/handlers/main.ts [--release 0.13.0] [--turns 15] [--only map]
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { buildCheckout, buildRelease, type ReleaseName } from "../../compat/release.ts";
import { root } from "../../runtimes.ts";

const { values } = parseArgs({
  options: {
    release: { type: "string", default: "0.13.0" },
    turns: { type: "string", default: "15" },
    only: { type: "string" },
  },
});
const WARM_UP_TURNS = 3;
const CASES = [...["map", "object", "table"].flatMap((kind) => [10, 200_000].map((size) => [kind, size])), ["kv", 10]];

const builds = [await buildRelease(values.release as ReleaseName), await buildCheckout()];
const folder = mkdtempSync(join(tmpdir(), "viewstamp-handlers-"));
const median = (figures: number[]) => Number(figures.sort((a, b) => a - b)[figures.length >> 1].toPrecision(3));

/** Each side has its own process, so that neither pays for the other's heap or its changes to the globals. */
async function started(cli: string, data: string, kind: string, size: number) {
  const given = [join(dirname(cli), "../mod.js"), data, kind, `${size}`];
  const child = fork(join(root, "test/bench/handlers/program.mjs"), given, { execArgv: [] });
  const exited = once(child, "exit");
  const answer = async () => {
    const [figures] = await Promise.race([once(child, "message"), exited]);
    if (!(figures instanceof Object)) throw new Error(`the program for ${kind} has ended`);
    return figures;
  };
  await answer();
  return {
    turn: (call: string) => child.send(call) && answer(),
    stop: () => child.kill("SIGKILL") && exited,
  };
}

try {
  for (const [kind, size] of CASES.filter(([kind]) => (values.only ?? kind) === kind)) {
    const sides = await Promise.all(
      builds.map(({ cli }, side) => started(cli, join(folder, `${kind}-${size}-${side}`), kind, size)),
    );
    for (const call of ["command", "query"]) {
      const turns = [];
      while (turns.length < WARM_UP_TURNS + Number(values.turns))
        turns.push([await sides[0].turn(call), await sides[1].turn(call)]);
      turns.splice(0, WARM_UP_TURNS);
      const both = (figure: string) => [0, 1].map((side) => median(turns.map((turn) => turn[side][figure])));
      const rate = median(turns.map(([old, now]) => now.perSecond / old.perSecond));
      const cpu = median(turns.map(([old, now]) => old.cpuMicros / now.cpuMicros));
      console.log(
        `${kind} of ${size}, ${call}: ${both("perSecond").join(" → ")} per second (${rate}), ` +
          `${both("cpuMicros").join(" → ")} µs of CPU each (${cpu} of the calls per CPU second)`,
      );
    }
    await Promise.all(sides.map(({ stop }) => stop()));
  }
} finally {
  rmSync(folder, { recursive: true });
}
