// A cluster of Node, Bun and Deno with TLS is secured, loses its primary and changes its secret, all under the lock
// tester. One lock is held from the first moment to the last.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { type ClusterLocks, connectLocks } from "../../../src/entry/locks.ts";
import type { View } from "../../../src/kernel/protocol/view.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { Child } from "../../harness/child.ts";
import { freePorts } from "../../harness/ports.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { underLoad } from "../../scenarios/load.ts";
import { authority } from "../../transports/certificates.ts";

const RUNTIMES = ["node", "bun", "deno"] as const;
type Id = (typeof RUNTIMES)[number];

interface Settings {
  readonly secret?: readonly string[];
  readonly allowAnonymous?: boolean;
}

/** Shorter than the test, so that a client whose keep-alives are refused loses its lock. */
const SESSION = { sessionTtlMs: 30_000, timeoutMs: HANG_MS };

function viewsOf({ facts }: Child): View[] {
  return facts.flatMap((fact) => (fact.event === "view" ? [fact["view"] as View] : []));
}

class MixedCluster {
  readonly authority = authority();
  readonly #addresses: Record<string, string>;
  readonly #folder = mkdtempSync(join(tmpdir(), "viewstamp-secured-"));
  readonly #running = new Map<Id, Child>();
  readonly #all: Child[] = [];

  constructor(ports: readonly number[]) {
    this.#addresses = Object.fromEntries(RUNTIMES.map((id, index) => [id, `wss://127.0.0.1:${ports[index]}`]));
  }

  get urls(): string[] {
    return Object.values(this.#addresses);
  }

  /** The primary of the newest view. */
  get primary(): Id {
    return this.#all.flatMap(viewsOf).reduce((a, b) => (b.vid > a.vid ? b : a)).primary as Id;
  }

  /** Resolves once the node serves in a view of all three. */
  async start(id: Id, settings: Settings): Promise<void> {
    const child = new Child(id, getRuntime(id), join(root, "test/kernel/auth/secured-node.ts"));
    this.#running.set(id, child);
    this.#all.push(child);
    const ready = child.waitFor(({ event }) => event === "ready");
    await within(`${id} loads`, ready);
    const tls = { ...this.authority.issue(), ca: this.authority.pem };
    child.say({ id, cluster: this.#addresses, data: join(this.#folder, id), tls, ...settings });
    const isWhole = (vid: unknown): boolean =>
      viewsOf(child).some((view) => view.vid === vid && view.members.length === 3);
    const serves = child.waitFor((fact) => ["active", "following"].includes(fact.event) && isWhole(fact["vid"]));
    await within(`${id} serves in a view of three`, serves);
  }

  async end(id: Id, how: "stop" | "kill"): Promise<void> {
    const child = this.#running.get(id)!;
    if (how === "kill") child.signal("SIGKILL");
    else child.say({});
    await within(`${id} ends`, child.exited);
  }

  story(): string {
    const told = ({ name, facts, complaints }: Child): string =>
      [name, ...facts.map((fact) => `  ${JSON.stringify(fact)}`), complaints].join("\n");
    return this.#all.map(told).join("\n");
  }

  async dispose(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((id) => this.end(id, "kill")));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

test("no lock is lost from open to secured, through a failover and through a rotation", async () => {
  const [first, second] = [generateSecret(), generateSecret()];
  const cluster = new MixedCluster(await freePorts(3));
  const clients: ClusterLocks[] = [];
  let signing = first;
  const connect = async (credential: (() => Promise<string>) | string | undefined): Promise<ClusterLocks> => {
    const transport = webSocket({ tls: { ca: cluster.authority.pem } });
    clients.push(await connectLocks({ cluster: cluster.urls, transport, credential, ...SESSION }));
    return clients.at(-1)!;
  };
  const renewing = (subject: string, ttlMs: number) => (): Promise<string> =>
    issueCredential({ secret: signing, subject, rights: ["locks:write:*"], ttlMs });
  const tryToConnect = (credential: string | undefined): Promise<unknown> =>
    connect(credential).then(
      () => "admitted",
      (error) => error.code,
    );
  try {
    await Promise.all(RUNTIMES.map((id) => cluster.start(id, {})));
    // One credential is renewed many times. The other is still valid, by its date, when its secret is withdrawn.
    const held = [
      await (await connect(renewing("short", 4_000))).acquire("held/short"),
      await (await connect(renewing("long", 3_600_000))).acquire("held/long"),
    ];
    const rival = await connect(renewing("rival", 60_000));
    const assertHeld = async (): Promise<void> => {
      for (const lock of held) {
        assert.ok(await rival.request(lock.name, { ifAvailable: true }, (granted) => granted === null));
        lock.assertHeld();
      }
    };

    await underLoad({ unmanagedLocks: () => connect(renewing("tester", 60_000)) }, async (load) => {
      const restart = async (id: Id, how: "stop" | "kill", settings: Settings): Promise<void> => {
        await load.randomMoment();
        await cluster.end(id, how);
        await cluster.start(id, settings);
        await load.randomMoment();
        await assertHeld();
      };
      const restartAll = async (settings: Settings): Promise<void> => {
        for (const id of RUNTIMES) await restart(id, "stop", settings);
      };

      await restartAll({ secret: [first], allowAnonymous: true });
      assert.is(await tryToConnect(undefined), "admitted");
      await clients.pop()!.close();
      await restartAll({ secret: [first] });
      assert.is(await tryToConnect(undefined), "Unauthorized");

      const { primary } = cluster;
      await restart(primary, "kill", { secret: [first] });

      const stale = await renewing("stale", 3_600_000)();
      await restartAll({ secret: [second, first] });
      signing = second;
      await restartAll({ secret: [second] });
      assert.is(await tryToConnect(stale), "Unauthorized");
    });

    await assertHeld();
    for (const lock of held) await lock.release();
    assert.ok(await rival.request("held/long", { ifAvailable: true }, (granted) => granted !== null));
  } catch (error) {
    console.error(cluster.story());
    throw error;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await cluster.dispose();
  }
});

test.run();
