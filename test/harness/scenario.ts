// A scenario: a cluster of its own, a story, and a clean end whatever happens in between. A story asserts only what
// holds at any speed. Its twin in test/testing/simulator/scenarios has the exact views and the time limits.
import { test } from "uvu";
import type { CacheOptions } from "../../src/services/locks/client/options.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "./patient.ts";
import { Visitors } from "./visitors.ts";
import { HANG_MS, within } from "./within.ts";

/** Caches a lock at its first use, so that a short scenario meets cached locks. */
const EAGER_CACHE = { minReuses: 0, idleMs: HANG_MS };

/**
 * A killed node is noticed at once, because its address refuses connections. A story needs these options only if it
 * waits for a multiple of `suspectMs`: for a node that is silent or alone, or is admitted a second time. It must then
 * allow for further views, and for any primary.
 */
export const SUSPICIOUS_NODE = { suspectMs: 2_000 };

/** Longer than a step's limit, so that a step that hangs is named. */
const STORY_MS = 3 * HANG_MS;

/** `VIEWSTAMP_SCENARIO="24|27"` runs only the scenarios whose titles start with one of these prefixes. */
const chosen = (process.env["VIEWSTAMP_SCENARIO"] ?? "").split("|");

/** Whether lock clients keep locks after use: `VIEWSTAMP_CACHE=both`, `on` or `off` decides for all scenarios. */
const caching = process.env["VIEWSTAMP_CACHE"];

/** For `npm run scenarios`, which shows the views of each scenario that passes. */
const printsViews = process.env["VIEWSTAMP_PRINT_VIEWS"] !== undefined;

type Story = (cluster: Cluster, visitors: Visitors) => Promise<void>;

/** All nodes are members when the story begins. When it ends, they must have agreed on every view. */
export function scenario(
  title: string,
  options: ClusterOptions,
  story: Story,
  cache: CacheOptions | false = EAGER_CACHE,
): void {
  if (!chosen.some((prefix) => title.startsWith(prefix))) return;
  test(title, async () => {
    const startedAt = performance.now();
    const cluster = await Cluster.make({ ...options, core: { ...PATIENT_NODE, ...options.core } });
    const visitors = new Visitors(cluster.urls, cache, PATIENT_CLIENT);
    try {
      await cluster.start();
      await within(title, story(cluster, visitors), STORY_MS);
      const views = cluster.viewSequence();
      if (printsViews) console.log(`\nVIEWS ${JSON.stringify({ title, views })}`);
    } catch (error) {
      console.log(`\n${title}\n${cluster.story()}\n`);
      throw asError(error);
    } finally {
      await visitors.leave().finally(() => cluster.dispose());
    }
    if (process.env["VIEWSTAMP_VERBOSE"] !== undefined)
      console.log(`\n${title}: ${Math.round(performance.now() - startedAt)} ms`);
  });
}

/** A scenario with locks, twice: caching changes speed, nothing else. */
export function eitherWay(title: string, options: ClusterOptions, story: Story): void {
  play(caching ?? "both", title, options, story);
}

/** One that takes long, and is about locks only among other things: once, with the cache. */
export function oneWay(title: string, options: ClusterOptions, story: Story): void {
  play(caching ?? "on", title, options, story);
}

function play(ways: string, title: string, options: ClusterOptions, story: Story): void {
  if (ways !== "on") scenario(`${title} (cache off)`, options, story, false);
  if (ways !== "off") scenario(`${title} (cache on)`, options, story);
}

/** uvu drops the rest of a suite when something that is no Error is thrown. */
function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
