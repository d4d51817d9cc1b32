// Three `viewstamp serve` processes with their data on disk.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isTransient } from "../../../src/kernel/client/retry.ts";
import { listOf, serving } from "../../compat/release.ts";
import { Child } from "../../harness/child.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { getRuntime, type RuntimeName, root } from "../../runtimes.ts";

export const IDS = ["a", "b", "c"];
export const CURRENT_CLI = join(root, "src/cli/main.ts");

export async function retried<Result>(call: () => Promise<Result>): Promise<Result> {
  for (const end = performance.now() + HANG_MS; ; await sleep(50)) {
    try {
      return await call();
    } catch (error) {
      if (!isTransient(error, { SessionExpired: true }) || performance.now() > end) throw error;
    }
  }
}

export async function startNodes(runtimes: readonly RuntimeName[], flags: readonly string[] = [], cli = CURRENT_CLI) {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-jobs-"));
  const ports = await freePorts(IDS.length);
  const urls = Object.fromEntries(IDS.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
  const children = new Map<string, Child>();
  const statuses = () =>
    Promise.all(ports.map(async (port) => (await fetch(`http://127.0.0.1:${port}/status`)).json()));
  const nodes = {
    urls: Object.values(urls),
    /** The program that `start` runs. */
    cli,
    folder,
    children,
    async start(...ids: string[]) {
      for (const id of ids) {
        const args = ["serve", "--id", id, "--cluster", listOf(urls), "--data", join(folder, id), "--json"];
        const runtime = getRuntime(runtimes[IDS.indexOf(id) % runtimes.length]!);
        children.set(id, new Child(id, runtime, nodes.cli, [...args, "--with-parent", ...flags]));
      }
      await Promise.all(ids.map((id) => serving(children.get(id)!)));
    },
    async kill(...ids: string[]) {
      for (const id of ids) children.get(id)!.signal("SIGKILL");
      await Promise.all(ids.map((id) => children.get(id)!.exited));
    },
    async restart(...ids: string[]) {
      await nodes.kill(...ids);
      await nodes.start(...ids);
    },
    primary: () => until("a primary", async () => (await statuses()).find(({ role }) => role === "primary")?.primary),
    upgraded(machine) {
      const isUpgraded = ({ machines }) =>
        machines.some(({ name, version }) => name === machine.name && version === machine.version);
      return until("the cluster upgrades", async () => (await statuses()).every(isUpgraded));
    },
    async [Symbol.asyncDispose]() {
      await nodes.kill(...IDS);
      rmSync(folder, { recursive: true, force: true });
    },
  };
  await nodes.start(...IDS);
  return nodes;
}
