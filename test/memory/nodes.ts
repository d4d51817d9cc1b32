// Three `viewstamp serve` processes with a small heap.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { listOf } from "../compat/release.ts";
import { Child } from "../harness/child.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { getRuntime, root } from "../runtimes.ts";

export const CLI = join(root, "src/cli/main.ts");
export const IDS = ["a", "b", "c"];

export async function smallNodes(flags: string[] = []) {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-memory-"));
  const ports = await freePorts(IDS.length);
  const cluster = listOf(Object.fromEntries(IDS.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`])));
  const children = new Map<string, Child>();
  const nodes = {
    cluster,
    folder,
    /** What the nodes add to the date. */
    shiftMs: 0,
    http: ports.map((port) => `http://127.0.0.1:${port}`),
    statuses: () =>
      Promise.all(
        nodes.http.map((base) =>
          fetch(`${base}/status`)
            .then((answer) => answer.json())
            .catch(() => undefined),
        ),
      ),
    async start(heapMib: number, cli = CLI, ids = IDS) {
      const { NODE_OPTIONS = "" } = process.env;
      const shift = `const{now}=Date;Date.now=()=>now()+${nodes.shiftMs}`;
      process.env.NODE_OPTIONS = `--max-old-space-size=${heapMib} --import=data:text/javascript,${shift}`;
      for (const id of ids) {
        const args = ["serve", "--id", id, "--cluster", cluster, "--data", join(folder, id), "--json", "--with-parent"];
        children.set(
          id,
          new Child(id, getRuntime("node"), cli, [...args, "--suspect-ms", `${PATIENT_NODE.suspectMs}`, ...flags]),
        );
      }
      process.env.NODE_OPTIONS = NODE_OPTIONS;
      await nodes.until("all nodes serve", async () =>
        (await nodes.statuses()).every((one) => one?.active && one.members.length === 3 && one.applied === one.commit),
      );
    },
    /** Fails as soon as a node has died. */
    async until(what: string, holds: () => unknown, limitMs?: number) {
      const check = () => {
        for (const { ended, name, complaints } of children.values())
          assert.not(ended, `${name} died before ${what}: ${complaints.slice(0, 800)}`);
        return holds();
      };
      await until(what, check, limitMs);
    },
    async kill(ids = IDS) {
      for (const id of ids) children.get(id)?.signal("SIGKILL");
      await Promise.all(ids.map((id) => children.get(id)?.exited));
    },
    async [Symbol.asyncDispose]() {
      await nodes.kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
  return nodes;
}
