// Measures which branches of the machines a search reaches, with V8's block coverage. A branch is a range that V8
// reports: a function, or a block whose count differs from that of the code around it.
import { readFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { SourceMap } from "node:module";
import { pathToFileURL } from "node:url";
import { MACHINE_SOURCE } from "./build.ts";

/** Call it before the build is loaded. The function that it returns prints the report. */
export async function startCoverage(): Promise<(build) => Promise<void>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  return async ({ file, small }) => {
    const { result } = await session.post("Profiler.takePreciseCoverage");
    const [real, lowered] = [file, small.file].map((one) =>
      result.find(({ url }) => url === pathToFileURL(one).href)!.functions.flatMap(({ ranges }) => ranges),
    );
    const branches = new Map([...real, ...lowered].map((range) => [range.startOffset, range]));
    const text = readFileSync(file, "utf8");
    const map = new SourceMap(JSON.parse(readFileSync(`${file}.map`, "utf8")));
    const lineStarts = [0, ...Array.from(text.matchAll(/\n/g), ({ index }) => index + 1)];
    const totals: Record<string, { reached: number; all: number }> = {};
    for (const [startOffset, { endOffset }] of [...branches].sort(([a], [b]) => a - b)) {
      const line = lineStarts.findLastIndex((start) => start <= startOffset);
      const { originalSource = "", originalLine } = map.findEntry(line, startOffset - lineStarts[line]);
      const [path, folder] = MACHINE_SOURCE.exec(originalSource) ?? [];
      if (path === undefined) continue;
      const count = countAt(real, startOffset) + countAt(lowered, startOffset);
      const counts = { total: count, "with the real limits alone": countAt(real, startOffset), [folder]: count };
      for (const [name, runs] of Object.entries(counts)) {
        totals[name] ??= { reached: 0, all: 0 };
        totals[name].all++;
        totals[name].reached += Math.sign(runs);
      }
      const code = text.slice(startOffset, endOffset).replaceAll(/\s+/g, " ");
      if (count === 0) console.log(`${path}:${originalLine + 1} ${code.slice(0, 90)}`);
    }
    for (const [name, { reached, all }] of Object.entries(totals))
      console.log(`${name}: ${reached} of ${all} branches, ${((100 * reached) / all).toFixed(1)} %`);
  };
}

/** V8 lists a range before those within it. */
function countAt(ranges, offset: number): number {
  return ranges.findLast(({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset).count;
}
