// The law of channels on more seeds, through takeovers of a shared directory, and on nodes of the last release.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { buildRelease, LAST_RELEASE, serve, serving } from "../../compat/release.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { closeAll, newDirectory, opened } from "../../hosting/host/support.ts";
import { checkLaw, runHeavySeed } from "./law.ts";
import { Ledger } from "./ledger.ts";

test.after.each(closeAll);

/** Publishes during each fault. Nothing has had the time to expire, so nothing may be missed. */
async function checkThrough(client, faults) {
  const random = new SeededRandom(1);
  const name = () => `room/${Math.floor(3 * random.next())}`;
  const ledger = new Ledger();
  const { publish, commit } = ledger.publisher(client);
  for (const to of [{ prefix: "room/" }, "room/0"]) await ledger.subscribe(client, to);
  for (const fault of faults) {
    let isOver = false;
    const load = async () => {
      while (!isOver) await Promise.all([publish(name()), commit([name(), name()]), publish(name(), 100)]);
    };
    await publish("room/0");
    await Promise.all([load(), fault().finally(() => (isOver = true))]);
    const [last] = await publish("room/0");
    await until("the last message arrives", () =>
      ledger.subscribers.every(({ heard }) => `${heard.at(-1)?.message}` === `${last.message}`),
    );
  }
  assert.is(ledger.check(), 0);
}

test("in generated runs", async () => {
  console.log(await checkLaw(100, 60));
});

test("in generated runs with heavy traffic and slow links", async () => {
  console.log(await checkLaw(100, 16, runHeavySeed));
});

test("through takeovers of a shared directory", async () => {
  const data = newDirectory();
  for (let round = 0; round < 4; round++) {
    const owner = await opened({ data, shared: true });
    const heir = await opened({ data, shared: true });
    await checkThrough(heir.kv, [() => owner.close()]);
    await heir.close();
  }
});

test(`on nodes of ${LAST_RELEASE}, which are killed one by one and then together`, async () => {
  const { cli } = await buildRelease(LAST_RELEASE);
  const urls = Object.fromEntries((await freePorts(3)).map((port, index) => ["abc"[index], `ws://127.0.0.1:${port}`]));
  const folder = newDirectory();
  const nodes = {};
  const kill = (ids) => {
    for (const id of ids) nodes[id]?.signal("SIGKILL");
    return Promise.all([...ids].map((id) => nodes[id]?.exited));
  };
  const restart = async (ids) => {
    await kill(ids);
    await Promise.all([...ids].map((id) => serving((nodes[id] = serve(cli, id, urls, folder)))));
  };
  try {
    await restart("abc");
    await using client = await connect({ ...PATIENT_CLIENT, cluster: urls, machine: kv });
    await checkThrough(
      client,
      ["a", "b", "c", "abc"].map((ids) => () => restart(ids)),
    );
  } finally {
    await kill("abc");
  }
});

test.run();
