// Runs exiting.ts, a service with `exitOnStop`.
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Child } from "../../harness/child.ts";
import { within } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";
import { closeAll, newDirectory, openedHere } from "./support.ts";

export const PROGRAM = join(root, "test/hosting/host/exiting.ts");
export const children = [];

export async function endAll() {
  for (const child of children.splice(0)) child.signal("SIGKILL");
  await closeAll();
}

export async function started(mode) {
  const data = newDirectory();
  const child = new Child("the service", thisRuntime(), PROGRAM, [data, mode]);
  children.push(child);
  const wait = (what, promise) => within(() => `${what}\n${child.complaints}`, promise);
  const told = (event) =>
    wait(
      event,
      child.waitFor((fact) => fact.event === event),
    );
  await told("working");
  const lockFiles = () => readdirSync(data).filter((name) => name.startsWith("lock-"));
  return {
    child,
    told,
    events: () => child.facts.map(({ event }) => event),
    exitCode: async () => (await wait("the exit", child.exited)).code,
    failNode: () => lockFiles().map((name) => rmSync(join(data, name))),
    async assertClosedWithJobDone(code = 0) {
      assert.is(await this.exitCode(), code, child.complaints);
      assert.equal(lockFiles(), []);
      assert.is((await (await openedHere({ data })).jobs.get("q", "j")).state, "done");
    },
  };
}
