// A cluster of the last release is upgraded node by node, and rolled back, under load from that release's clients and
// workers.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { open } from "../../src/entry/app.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks } from "../../src/entry/locks.ts";
import { clusterStatus } from "../../src/kernel/client/admin/admin.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { webSocket } from "../../transports/websocket.ts";
import type { Child } from "../harness/child.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { underLoad } from "../scenarios/load.ts";
import { steadily } from "../scenarios/steady.ts";
import { buildCheckout, buildRelease, LAST_RELEASE, listOf, type ReleaseName, serve, serving } from "./release.ts";
import { backupOf, restore, runCli } from "./upgrades.ts";

const { cli: currentCli } = await buildCheckout();
const old = await buildRelease(LAST_RELEASE);
const AT_ONCE = ["--upgrade-after", "0"];

interface Upgrade {
  /** Node a starts as the primary, and the smallest id takes over. */
  readonly order: readonly string[];
  readonly signal: NodeJS.Signals;
  /** The new nodes keep the data's versions, and are rolled back and upgraded again. Otherwise they switch at once. */
  readonly isHeld: boolean;
  /** The cluster begins with the backup of this release, whose versions the last release then holds. */
  readonly dataOf?: ReleaseName;
  /** The last release first switches that data to its own versions. */
  readonly switchesFirst?: boolean;
}

export function testUpgrade({ order, signal, isHeld, dataOf, switchesFirst }: Upgrade): void {
  const nodesOf = `${LAST_RELEASE} nodes${dataOf ? ` with data of ${dataOf}` : ""}`;
  const title = `${nodesOf} stop with ${signal}, are upgraded in the order ${order.join(", ")}, and no call fails`;
  test(title, async () => {
    const folder = mkdtempSync(join(tmpdir(), "viewstamp-upgrade-"));
    const ports = await freePorts(3);
    const urls = Object.fromEntries(["a", "b", "c"].map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
    const options = { cluster: Object.values(urls), ...PATIENT_CLIENT };
    if (dataOf) await restore(old.cli, backupOf(dataOf), urls, folder);
    const nodes = new Map(order.map((id) => [id, serve(old.cli, id, urls, folder, switchesFirst ? AT_ONCE : [])]));
    const runsOfNodes = [...nodes.values()];
    const clients: { close(): Promise<void> }[] = [];
    const opened = async <Client extends { close(): Promise<void> }>(connecting: Promise<Client>) => {
      const client = await connecting;
      clients.push(client);
      return client;
    };
    const stop = (node: Child, how: NodeJS.Signals) => {
      node.signal(how);
      return within(`${node.name} exits`, node.exited);
    };
    const start = (cli: string, id: string, more: readonly string[] = []) => {
      runsOfNodes.push(serve(cli, id, urls, folder, more));
      nodes.set(id, runsOfNodes.at(-1)!);
      return serving(nodes.get(id)!);
    };
    const status = async () => await clusterStatus(options.cluster, systemEnvironment, webSocket(), HANG_MS);
    const versionsOf = (machines) => machines?.map(({ name, version }) => `${name} ${version}`);
    const switched = () =>
      until("the switch", async () =>
        (await status()).every(
          (node) => !node.status?.hold && node.status?.machines.every(({ version, able }) => version === able.at(-1)),
        ),
      );
    try {
      await Promise.all([...nodes.values()].map(serving));
      if (switchesFirst) await switched();
      const store = await opened(old.connect({ ...options, machine: old.kv, transport: old.webSocket() }));
      const held = await (await opened(old.connectLocks(options))).acquire("held throughout");

      // Each release's worker serves the other's producer, from before the first restart until after the switch.
      // This release's can use jobs only once the cluster has made the last release's switch.
      const connectOther = dataOf && !switchesFirst ? old.connectJobs : connectJobs;
      const jobClients = [await opened(old.connectJobs(options)), await opened(connectOther(options))];
      const runs: number[] = [];
      for (const [at, jobs] of jobClients.entries())
        jobs.work(`queue${at}`, async (job) => {
          const result = await job.step("negate", () => {
            runs.push(job.data);
            return -job.data;
          });
          await job.sleep("pause", 1);
          return result;
        });
      const runJob = async (number: number) => {
        const [producer, queue] = [jobClients[number % 2], `queue${(number + 1) % 2}`];
        assert.is(await producer.result(queue, (await producer.add(queue, number)).id), -number);
        assert.equal(runs.splice(0), [number], "each job runs once");
      };

      // A write that is lost or executed twice makes a comparison fail.
      let count = 0;
      let version = 0;
      const increment = async () => {
        const reply = await store.compareAndSet({ key: "count", version, value: String(count + 1) });
        assert.ok(reply.done, `write ${count + 1} found version ${reply.version}, not ${version}`);
        version = reply.version;
        await runJob(count + 1);
        return ++count;
      };
      const currentClientWorks = async () => {
        const current = await opened(connect({ ...options, machine: kv, transport: webSocket() }));
        const acknowledged = count;
        assert.ok(Number((await current.get("count"))?.value) >= acknowledged);
        assert.ok((await current.put({ key: "current", value: "x", ttlMs: undefined })).version > 0);
        const locks = await opened(connectLocks(options));
        assert.is(await locks.request(held.name, { ifAvailable: true }, (lock) => lock), null);
        assert.ok((await locks.request("current", (lock) => lock.token)) > held.token);
      };

      const newer = await opened(connect({ ...options, machine: kv, transport: webSocket() }));
      const putWithTtl = () =>
        newer.put({ key: "expiring", value: "x", ttlMs: 600_000 }).then(
          () => "done",
          (error) => error.code,
        );
      // The node that is upgraded first serves HTTP from then on, whichever release the primary runs.
      const overHttp = async (path: string, body: object, headers = {}) => {
        const init = { method: "POST", body: JSON.stringify(body), headers };
        return (await fetch(`${urls[order[0]]!.replace("ws", "http")}/v1/${path}`, init)).json();
      };
      const app = await opened(open(options));
      const commit = () =>
        app.commit({ writes: [{ key: "committed", value: "x" }] }).then(
          () => "done",
          (error) => error.code,
        );
      const createLease = async () => (await overHttp("leases", {})).code ?? "done";
      // On a busy machine, the run outlasts the default five minutes.
      const keyed = { "Idempotency-Key": "k", "Idempotency-TTL-Ms": "3600000" };
      const keyedIncrement = () => overHttp("machines/kv/increment", { key: "keyed" }, keyed);

      await underLoad({ unmanagedLocks: () => old.connectLocks(options) }, async (load) => {
        await steadily(increment, async (goesOn) => {
          await goesOn();
          await currentClientWorks();
          const stored = versionsOf((await status())[0].status!.machines);
          for (const id of order) {
            assert.is(await putWithTtl(), "done");
            assert.is(await commit(), "done");
            if (id !== order[0]) assert.is((await overHttp("commit", {})).code ?? "done", "done");
            if (id !== order[0]) {
              assert.is(await createLease(), "done");
              assert.type((await overHttp("jobs/other", {})).id, "string");
              assert.is((await keyedIncrement()).value, 1);
            }
            await stop(nodes.get(id)!, signal);
            await start(currentCli, id, isHeld ? [] : AT_ONCE);
            await goesOn();
            await load.goesOn();
            await currentClientWorks();
          }
          if (isHeld) for (const node of await status()) assert.equal(versionsOf(node.status?.machines), stored);
          else await switched();
          assert.is(await createLease(), "done");
          assert.is(await putWithTtl(), "done");
          assert.is(await commit(), "done");
          const jobs = await opened(connectJobs(options));
          jobs.work("mail", ({ slot }) => slot);
          const { nextAt } = await jobs.schedule("tick", { queue: "mail", everyMs: 100 });
          assert.ok(Math.abs(nextAt - Date.now()) < 3_600_000, "the jobs machine has the calendar");
          assert.is(await jobs.result("mail", (await jobs.add("mail", null)).id), undefined);
          assert.is((await keyedIncrement()).value, 1);
          assert.equal(Object.keys((await store.get("expiring"))!), ["value", "version"]);
          await goesOn();
          for (const cli of isHeld ? [old.cli, currentCli] : [])
            for (const id of order) {
              await stop(nodes.get(id)!, signal);
              await start(cli, id);
              await goesOn();
              await load.goesOn();
              await currentClientWorks();
              assert.is((await keyedIncrement()).value, 1);
            }
        });
      });

      held.assertHeld();
      assert.equal(await store.get("count"), { value: String(count), version });
      const eventsOf = (runs: Iterable<Child>, ...events: string[]) =>
        [...runs].flatMap(({ facts }) => facts.filter(({ event }) => events.includes(event)));
      assert.equal([...eventsOf(runsOfNodes, "setAside", "rejected"), ...eventsOf(nodes.values(), "stopped")], []);
      const report = await runCli(old.cli, "status", "--wait", "--json", "--cluster", listOf(urls));
      assert.equal(JSON.parse(report).members, ["a", "b", "c"]);
    } finally {
      await Promise.all(clients.map((client) => client.close()));
      await Promise.all([...nodes.values()].map((node) => stop(node, "SIGKILL")));
      rmSync(folder, { recursive: true, force: true });
    }
  });
}
