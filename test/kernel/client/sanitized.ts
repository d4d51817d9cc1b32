// Runs under `deno test`, whose sanitizers fail a test that leaves a timer, an operation or a socket behind.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, open } from "../../../mod.ts";
import { connectJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { connectLocks } from "../../../src/entry/locks.ts";

declare const Deno: { args: string[]; test(definition: object): void };

const test = (name: string, fn: () => Promise<void>): void =>
  Deno.test({ name, fn, sanitizeOps: true, sanitizeResources: true });

const [sharedData, ...urls] = Deno.args;

// A client that is given a backup's address moves to the primary, and so has two connections to close.
for (const url of urls) {
  const cluster = [url];

  test(`a client that has only connected to ${url}`, async () => {
    await (await connect({ cluster, machine: kv })).close();
  });

  test(`a client without a session at ${url}`, async () => {
    await using client = await connect({ cluster, machine: kv });
    await client.get("colour");
  });

  test(`a client with an unanswered query at ${url}`, async () => {
    await using client = await connect({ cluster, machine: kv });
    await client.get("colour");
    client.get("colour").catch(() => {});
    await new Promise(setImmediate);
  });

  test(`a client with a lock at ${url}`, async () => {
    await using locks = await connectLocks({ cluster });
    await locks.acquire("door");
  });

  test(`a client with a worker at ${url}`, async () => {
    await using jobs = await connectJobs({ cluster });
    jobs.work("mail", () => "sent");
    await jobs.result("mail", (await jobs.add("mail", "ada")).id);
  });

  test(`a handle that is a client of ${url}`, async () => {
    await using app = await open({ cluster });
    await app.kv.put({ key: "colour", value: "green" });
  });
}

test("a handle with its own node", async () => {
  const data = mkdtempSync(join(tmpdir(), "viewstamp-sanitized-"));
  try {
    await using app = await open({ data });
    await app.kv.put({ key: "colour", value: "green" });
  } finally {
    rmSync(data, { recursive: true, force: true });
  }
});

// A leftover may end by itself before the sanitizers look, so one pass would prove little.
for (const round of [1, 2, 3])
  test(`a client of another process's directory, round ${round}`, async () => {
    await using app = await open({ data: sharedData, shared: true });
    await app.kv.put({ key: "colour", value: "green" });
  });
