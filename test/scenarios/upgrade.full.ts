// A cluster whose programs are replaced one by one, under load: old clients notice nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { webSocket } from "../../transports/websocket.ts";
import { basket1, basket2 } from "../harness/basket.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { SUSPICIOUS_NODE, scenario } from "../harness/scenario.ts";
import { until } from "../harness/until.ts";
import type { Visitors } from "../harness/visitors.ts";
import { steadily } from "./steady.ts";

const IDS = ["p0", "p1", "p2"];

/** Asks the nodes, because one that is caught up by a snapshot executes no upgrade, and reports none. */
async function upgraded(visitors: Visitors): Promise<void> {
  await until("all nodes run version 2", async () => {
    const statuses = await visitors.statuses();
    return IDS.every((id) =>
      statuses.get(id)?.machines.some(({ name, version }) => name === "basket" && version === 2),
    );
  });
}

async function codeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "answered";
  } catch (error) {
    if (error instanceof ViewstampError) return error.code;
    throw error;
  }
}

for (const how of ["stop", "kill"] as const) {
  scenario(`a rolling restart (${how}) upgrades the cluster under load`, { nodes: 3 }, async (cluster, visitors) => {
    const options = { cluster: cluster.urls, transport: webSocket(), ...PATIENT_CLIENT };
    const old = await connect({ ...options, machine: basket1 });
    const young = await connect({ ...options, machine: basket2 });
    try {
      let puts = 0;
      const put = async (): Promise<void> => {
        const { total } = await old.put({ name: "apples", by: 1 });
        assert.is(total, ++puts);
      };
      await steadily(put, async (goesOn) => {
        await goesOn();
        assert.is(await codeOf(young.put({ name: "pears", by: 1 })), "WrongMachine");
        for (const id of ["p2", "p1", "p0"]) {
          if (how === "stop") await cluster.node(id).stop();
          await cluster.kill(id);
          await cluster.restartWith(id, 2);
          await cluster.view(...IDS);
          await goesOn();
        }
        await upgraded(visitors);
        await goesOn();
        assert.equal(await young.put({ name: "pears", by: 1 }), { total: 1, version: 2 });
        assert.equal(await old.put({ name: "pears", by: 1 }), { total: 2, version: 2 });
        assert.is(await young.empty("pears"), 2);
      });
      assert.is(await old.total("apples"), puts);
      await visitors.agree(...IDS);
    } finally {
      await Promise.all([old.close(), young.close()]);
    }
  });
}

scenario(
  "an old program does not start on newer data, and is not admitted with none",
  { nodes: 3, core: SUSPICIOUS_NODE },
  async (cluster, visitors) => {
    for (const id of ["p2", "p1", "p0"]) {
      await cluster.kill(id);
      await cluster.restartWith(id, 2);
      await cluster.view(...IDS);
    }
    await upgraded(visitors);
    await cluster.kill("p2");
    await cluster.view("p0", "p1");
    let text = "it started";
    await cluster.restartWith("p2", 1).catch((error: Error) => {
      text = error.message;
    });
    assert.match(text, /"basket" version 2.*this build can run .*"basket" version 1.*start this node with a build/);
    await cluster.kill("p2");
    cluster.wipe("p2");
    await cluster.restartWith("p2", 1);
    const refusal = await cluster.node("p2").happened("tooOld");
    assert.match(String(refusal["text"]), /the cluster runs .*"basket" version 2/);
    await cluster.view("p0", "p1");
    await cluster.kill("p2");
    await cluster.restartWith("p2", 2);
    await cluster.view(...IDS);
  },
);

test.run();
