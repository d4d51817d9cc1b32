// What systemd.full.ts and compose.full.ts put a cluster through, with each node limited to 512 MiB.
import { randomBytes } from "node:crypto";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";
import type { Shell } from "./shell.ts";

export const IDS = ["a", "b", "c"];
export const MEMORY_BYTES = 512 * 1024 * 1024;

/** The host may be an emulated one, so the nodes, their supervisor and the commands get longer time limits. */
export const NODE_VARIABLES = {
  VIEWSTAMP_HEARTBEAT_MS: "500",
  VIEWSTAMP_SUSPECT_MS: "10000",
  VIEWSTAMP_SLOW_NODE_MS: "0",
};

export const patiently = (script: string) =>
  script.replace(/viewstamp (put|snapshot save|status --wait)/g, `$& --timeout-ms ${HANG_MS}`);

export interface Deployment {
  /** Has VIEWSTAMP_CLUSTER and VIEWSTAMP_CREDENTIAL once `start` has run. */
  readonly shell: Shell;
  /** These four run the README's blocks. `start` also writes the key "greeting". */
  start(): Promise<void>;
  restartInTurn(): Promise<void>;
  backUp(): Promise<void>;
  restore(): Promise<void>;
  /** Sends SIGKILL to the node's process, unknown to the supervisor. */
  kill(id: string): Promise<void>;
  /** How often the supervisor has restarted the node by itself. */
  restartsOf(id: string): Promise<number>;
  /** The limit that the kernel applies to the node. */
  memoryLimitOf(id: string): Promise<number>;
  logOf(id: string): Promise<string>;
  /** Removes whatever `start` has installed, however far it got. */
  remove(): Promise<void>;
}

function isReady(url: string): Promise<boolean> {
  return fetch(`${url.replace(/.*ws:/, "http:")}/readyz`).then(
    ({ ok }) => ok,
    () => false,
  );
}

export async function liveThrough(deployment: Deployment): Promise<void> {
  const interrupted = () => void deployment.remove().finally(() => process.exit(1));
  process.once("SIGINT", interrupted).once("SIGTERM", interrupted);
  try {
    await runSteps(deployment);
  } catch (error) {
    for (const id of IDS) console.log(`The log of ${id}:\n${await deployment.logOf(id).catch(String)}`);
    throw error;
  } finally {
    await deployment.remove();
  }
}

async function runSteps(deployment: Deployment): Promise<void> {
  const { shell } = deployment;
  const passed = (what: string) => console.log(`${Math.round(process.uptime())} s: ${what}`);
  const ofAll = <Value>(ask: (id: string) => Promise<Value>) => Promise.all(IDS.map(ask));
  const client = () => {
    const { VIEWSTAMP_CLUSTER: cluster, VIEWSTAMP_CREDENTIAL: credential } = shell.env;
    return connect({ cluster, credential, machine: kv, silenceMs: 20_000, ...PATIENT_CLIENT });
  };
  const read = async (...keys: string[]) => {
    await using store = await client();
    return await Promise.all(keys.map(async (key) => (await store.get(key))?.value));
  };
  const untilReady = () =>
    until("all nodes are ready", async () =>
      (await Promise.all(shell.env.VIEWSTAMP_CLUSTER.split(",").map(isReady))).every(Boolean),
    );
  async function killAll() {
    const expected = (await ofAll(deployment.restartsOf)).map((count) => count + 1);
    await ofAll(deployment.kill);
    const areBack = async () => (await ofAll(deployment.restartsOf)).every((count, at) => count >= expected[at]);
    await until("the supervisor restarts the nodes", areBack);
    await untilReady();
    assert.equal(await ofAll(deployment.restartsOf), expected, "each node starts at the first attempt");
  }

  await deployment.start();
  assert.equal(await read("greeting"), ["hello"]);
  for (const id of IDS) assert.is(await deployment.memoryLimitOf(id), MEMORY_BYTES);
  passed("started, and wrote a key");

  await deployment.restartInTurn();
  for (const log of await ofAll(deployment.logOf)) assert.match(log, /\bstopped$/m, "a graceful stop");
  assert.equal(await read("greeting"), ["hello"]);
  passed("restarted the nodes in turn");

  await killAll();
  assert.equal(await read("greeting"), ["hello"]);
  passed("killed all nodes, which came back");

  await deployment.backUp();
  await shell.run(patiently("viewstamp put later lost"));
  await deployment.restore();
  await untilReady();
  assert.equal(await read("greeting", "later"), ["hello", undefined]);
  passed("backed up and restored");

  const value = new Uint8Array(randomBytes(60 * 1024));
  const written: string[] = [];
  {
    await using store = await client();
    const lane = async (name: string) => {
      for (let at = 0; at * value.length < MEMORY_BYTES; at++) {
        await store.put({ key: `${name}/${at}`, value });
        written.push(`${name}/${at}`);
      }
    };
    for (const { reason } of await Promise.allSettled(["w", "x", "y", "z"].map(lane)))
      assert.is(reason?.code, "QuotaExceeded", reason?.message);
  }
  // docs/operations/monitoring.md promises 2,000 such values at this limit.
  assert.ok(written.length >= 2000 && written.length < 2100, `${written.length} values fit`);
  assert.equal(await ofAll(deployment.restartsOf), [0, 0, 0], "no node was killed");
  passed(`writes were refused after ${written.length} values of 60 KiB`);

  await killAll();
  await using store = await client();
  for (const key of [written[0], written.at(-1)]) assert.is(Buffer.compare((await store.get(key)).value, value), 0);
  const writeMore = () => store.put({ key: "more", value });
  assert.is(await writeMore().catch(({ code }) => code), "QuotaExceeded");
  for (const key of written.slice(0, 10)) await store.delete(key);
  await writeMore();
  assert.equal(await ofAll(deployment.restartsOf), [1, 1, 1]);
  passed("killed the full nodes, which came back and took writes after a delete");
}
