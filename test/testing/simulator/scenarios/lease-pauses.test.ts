// The law: a lease counts the time in which its holder could renew it, and no other.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { GATEWAY_MACHINE } from "../../../../src/services/gateway/calls.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { tally } from "../../../harness/tally.ts";
import { Stage } from "./stage.ts";
import { PARTS } from "./visitor.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SCENARIO_SEEDS"] ?? 1);
const TTL_MS = 10_000;
/** What a view change and the client's return may take of a lease, or add to it. */
const SLACK_MS = 2000;

/** A cluster with a key under a lease that nobody renews. */
async function start(seed: number, nodes: number, level?: number) {
  const { rules: _, ...parts } = PARTS;
  const machines = [tally, kv, GATEWAY_MACHINE];
  const machine = () => replicated(withSystem([tally, kv], level));
  const stage = new Stage(seed, { nodes, core: nodes === 1 ? { minCopies: 1 } : {} }, false, {
    ...parts,
    machine,
    replay: machine,
    connect: (transport, environment, cluster) =>
      startCore({ services: CLIENT_SERVICES, cluster, transport, environment, machines, sessionTtlMs: 300_000 }),
  });
  await stage.begin();
  const { core } = stage.visitor();
  const send = (command: object) =>
    stage.within("the gateway", core.execute("~system", "gateway", { subject: "", ...command }), 20_000);
  const { lease } = await send({ type: "create", ticket: "t", ttlMs: TTL_MS, maxLeases: 1 });
  await send({ type: "call", lease, body: encodeCall("kv", "put", { key: "k", value: "v", ephemeral: true }, 2) });
  const lastsMs = async (): Promise<number> => {
    await stage.within("a write", core.execute("kv", "put", { key: "back", value: "" }), 20_000);
    const began = stage.world.now;
    while ((await stage.within("get", core.ask("kv", "get", "k"), 20_000)) !== undefined) await stage.passes(100);
    return stage.world.now - began;
  };
  return { stage, lastsMs, primary: stage.node("a").core.config.view.primary };
}

type Outage = (stage: Stage, primary: string, ms: number) => Promise<void>;

async function withoutBackups(stage: Stage, primary: string, ms: number, count = 4): Promise<void> {
  const lost = stage.others(primary).slice(0, count);
  stage.kill(lost);
  await stage.passes(ms);
  stage.restart(lost);
}

const OUTAGES: Record<string, readonly [nodes: number, Outage]> = {
  "its backups are killed": [3, withoutBackups],
  "its backups are paused": [
    3,
    async (stage, primary, ms) => {
      stage.pause(stage.others(primary));
      await stage.passes(ms);
      stage.resume(stage.others(primary));
    },
  ],
  "it keeps only one of four backups, and dies when the others return": [
    5,
    async (stage, primary, ms) => {
      await withoutBackups(stage, primary, ms, 3);
      stage.kill(primary);
    },
  ],
  "it loses its backups twice": [
    3,
    async (stage, primary, ms) => {
      await withoutBackups(stage, primary, ms);
      await stage.passes(stage.random.integer(0, 300));
      await withoutBackups(stage, primary, ms);
    },
  ],
  "it is a single node, whose process is paused": [
    1,
    async (stage, primary, ms) => {
      stage.pause(primary);
      await stage.passes(ms);
      stage.resume(primary);
    },
  ],
};

for (const [name, [nodes, outage]] of Object.entries(OUTAGES))
  test(`a lease keeps its time while the primary cannot commit: ${name}`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { stage, primary, lastsMs } = await start(seed, nodes);
      const usedMs = stage.random.integer(3000, 6000);
      await stage.passes(usedMs);
      await outage(stage, primary, stage.random.integer(8000, 15_000));
      const offMs = (await lastsMs()) - (TTL_MS - usedMs);
      // A new primary that has restarted knows of no service after its last entry.
      const lateMs = stage.node(stage.others(primary)[0] ?? primary).core.config.view.primary === primary ? 0 : usedMs;
      assert.ok(
        -SLACK_MS < offMs && offMs < lateMs + SLACK_MS,
        `seed ${seed}: the lease ends ${offMs} ms after its time`,
      );
    }
  });

test("a failover of an idle cluster gives a lease no time back", async () => {
  const { stage, primary, lastsMs } = await start(1, 3);
  await stage.passes(7000);
  stage.kill(primary);
  assert.ok((await lastsMs()) < TTL_MS - 7000 + 500);
});

test("no pause is logged below feature level 7", async () => {
  const { stage, primary, lastsMs } = await start(1, 3, 6);
  await withoutBackups(stage, primary, 12_000);
  assert.ok((await lastsMs()) < 500);
});

test.run();
