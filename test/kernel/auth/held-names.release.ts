// The law: a version runs only the calls of callers that have the rights which its `names` ask for, and while the nodes
// hold that version back, its `names` refuse no call.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { credential } from "./kit.ts";
import { WebCluster } from "./web-cluster.ts";

const partsOf = (version: number, names: () => unknown[]) => ({
  name: "shop",
  version,
  init: () => ({ served: new Table<[string, number], true>() }),
  commands: { buy: command(v.string(), ({ served }, user) => served.set([user, version], true) && version, { names }) },
  queries: {
    look: query(v.string(), () => version, { names }),
    served: query(v.undefined(), ({ served }) => [...served.keys()]),
  },
});
const first = defineMachine(partsOf(1, () => ["old"]));
const second = defineMachine({ ...partsOf(2, () => ["new"]), previous: first, migrate: (state) => state });

/** The versions whose rights each caller has. */
const USERS = { early: [1], both: [1, 2], late: [2] };
const rightsOf = (user: string) => USERS[user].map((version) => `shop:write:${version === 1 ? "old" : "new"}`);
const HOLD_MS = 4000;

async function check(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  await using cluster = await WebCluster.start("abc", { machines: [first] });
  const ways = [];
  for (const user of Object.keys(USERS)) {
    const presented = await credential(user, rightsOf(user));
    const client = await cluster.connect(first, presented);
    const watcher = await cluster.connect(first, presented);
    const live = watcher.look.live(user);
    ways.push(
      { user, name: "command", call: () => client.buy(user) },
      { user, name: "query", call: () => client.look(user) },
      { user, name: "live", call: () => live.next().then(({ value }) => value) },
    );
    for (const id of cluster.ids)
      for (const name of ["buy", "look"]) {
        const call = async () => {
          const { json, status } = await cluster
            .api(id, presented)
            .send(`POST /v1/machines/shop/${name}`, { body: `"${user}"` });
          return status === 200 ? json : Promise.reject(json);
        };
        ways.push({ user, name: `${name} through ${id}`, call });
      }
  }
  const heldUntil = performance.now() + HOLD_MS;
  for (const id of cluster.ids) {
    await cluster.restart(id, { machines: [second], upgradeAfterMs: HOLD_MS });
    await cluster.whole();
  }
  // Longer than a switch takes.
  cluster.forwardingMs = 400 + random.next() * 300;
  let hasSwitched = false;
  let servedWhileHeld = 0;

  const loops = ways.map(async ({ user, name, call }) => {
    for (let isLast = false; !isLast; await sleep(100 + random.next() * 300)) {
      isLast = hasSwitched;
      const got = await call().catch(({ code }) => code);
      const what = `seed ${seed}: ${name} by ${user} gives ${got}`;
      assert.ok(got === "Forbidden" ? user !== "both" : USERS[user].includes(got), what);
      if (performance.now() < heldUntil) {
        assert.is(got, USERS[user].includes(1) ? 1 : "Forbidden", what);
        servedWhileHeld++;
      }
      if (isLast) assert.is(got, USERS[user].includes(2) ? 2 : "Forbidden", what);
      if (name === "live" && got !== 1) return;
    }
  });
  const switching = until("the switch", async () =>
    (await cluster.statuses()).every(({ machines }) => machines[0].version === 2),
  );
  await Promise.all([...loops, switching.then(() => (hasSwitched = true))]);
  assert.ok(servedWhileHeld >= ways.length);
  const admin = await cluster.connect(second, undefined);
  assert.equal(await admin.served(), [
    ["both", 1],
    ["both", 2],
    ["early", 1],
    ["late", 2],
  ]);
}

for (let seed = 100 * SEED; seed < 100 * SEED + sample(1, 3); seed++)
  test(`each version serves only its own callers (seed ${seed})`, () => check(seed));

test.run();
