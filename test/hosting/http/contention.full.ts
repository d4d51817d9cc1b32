// HTTP and WebSocket clients contend for one lock on real processes, while each node in turn is killed as the primary.
import { setTimeout } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../../src/entry/locks.ts";
import { scenario } from "../../harness/scenario.ts";
import { until } from "../../harness/until.ts";
import { Api, type Init, keyed } from "./api.ts";

const TTL_MS = 5000;

scenario("holders never overlap, and their tokens rise", { nodes: 3 }, async (cluster) => {
  const grants = { http: 0, socket: 0 };
  const faults: string[] = [];
  let holder: { isTrusted(): boolean } | undefined;
  let highest = 0n;
  let isOver = false;

  /** A holder whose time has run out must not act, so it does not count. */
  async function hold(kind: keyof typeof grants, token: bigint, isTrusted: () => boolean): Promise<void> {
    if (!isTrusted()) return;
    if (holder?.isTrusted()) faults.push(`${kind} got token ${token} while the lock was held`);
    if (token <= highest) faults.push(`${kind} got token ${token} after ${highest}`);
    const own = { isTrusted };
    [holder, highest] = [own, token];
    grants[kind]++;
    await setTimeout(5);
    if (holder === own) holder = undefined;
  }

  let turn = 0;
  async function anyNode(route: string, init?: Init) {
    for (;;) {
      const answer = await new Api(cluster.urls[turn++ % 3]!).send(route, init).catch(() => undefined);
      if (answer !== undefined && answer.status !== 503) return answer;
      await setTimeout(10);
    }
  }

  async function overHttp(): Promise<void> {
    while (!isOver) {
      const asked = await anyNode("POST /v1/locks/one", keyed(crypto.randomUUID(), { ttlMs: TTL_MS, waitMs: 60_000 }));
      assert.is(asked.status, 200, asked.text);
      const sent = performance.now();
      if ((await anyNode(`PUT /v1/leases/${asked.json.lease}`)).status !== 200) continue;
      await hold("http", BigInt(asked.json.token), () => performance.now() < sent + 0.99 * TTL_MS);
      await anyNode(`DELETE /v1/leases/${asked.json.lease}`);
    }
  }

  async function overSocket(): Promise<void> {
    await using locks = await connectLocks({ cluster: cluster.urls });
    while (!isOver) await locks.request("one", (lock) => hold("socket", lock.token, () => !lock.signal.aborted));
  }

  const goesOn = (): Promise<void> => {
    const { http, socket } = grants;
    return until("both kinds get the lock", async () => grants.http > http + 20 && grants.socket > socket + 20);
  };
  const contenders = Promise.all([overHttp(), overHttp(), overHttp(), overSocket(), overSocket()]);
  const kills = async (): Promise<void> => {
    for (let round = 0; round < 4; round++) {
      await goesOn();
      const { primary } = await cluster.view(...cluster.ids);
      await cluster.kill(primary);
      await goesOn();
      await cluster.restart(primary);
    }
  };
  await Promise.all([
    contenders,
    kills().finally(() => {
      isOver = true;
    }),
  ]);
  assert.equal(faults, []);
  console.log(`${grants.http} grants over HTTP, ${grants.socket} over WebSocket`);
});

test.run();
