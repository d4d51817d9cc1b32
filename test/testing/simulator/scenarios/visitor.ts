// The clients of a stage: the real library on simulated machines. They do nothing by themselves.

import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { startCore } from "../../../../src/kernel/client/core.ts";
import type { ClientOptions } from "../../../../src/kernel/client/options.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { realCoreFactory } from "../../../../src/kernel/replica/core-factory.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { type KvValue, kv } from "../../../../src/services/kv/machine.ts";
import { LockClient } from "../../../../src/services/locks/client/client.ts";
import type { CacheOptions } from "../../../../src/services/locks/client/options.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import type { Workload } from "../../../../src/testing/simulator/workload/contract.ts";
import type { ClusterParts } from "../../../../src/testing/simulator/world/cluster.ts";
import type { Host } from "../../../../src/testing/simulator/world/process.ts";
import type { SimClient } from "../../../../src/testing/simulator/world/sim-client.ts";
import { tally } from "../../../harness/tally.ts";
import { drained } from "../fast-parts.ts";
import { allRules } from "../rules/all.ts";
import { clientBeliefs } from "../rules/client-beliefs.ts";
import { LockModel } from "../rules/lock-model.ts";
import { watchedLocks } from "../workloads/locks/checked-machine.ts";

/** The default of the client library. */
export const TTL_MS = 10_000;

export const VERSIONS: ClientOptions["machines"] = replicated([kv, tally, watchedLocks(() => {})]).versions;

const NOTHING: Workload = {
  answered: 0,
  isDone: true,
  begin: () => [],
  died: () => {},
  open: () => "nothing",
  judge: () => {},
};

export const PARTS: ClusterParts = {
  drained,
  machine: (violated) => replicated([kv, tally, watchedLocks(violated)]),
  replay: () => replicated([kv, tally, locks]),
  makeCoreFactory: realCoreFactory,
  connect: (transport, proc, urls) =>
    startCore({ services: CLIENT_SERVICES, cluster: urls, transport, environment: proc, machines: VERSIONS }),
  workload: () => NOTHING,
  rules: (cluster) => allRules(new LockModel(), clientBeliefs(cluster)),
};

export class Visitor {
  readonly core: ClientCore;
  readonly #client: SimClient;
  readonly #cache: CacheOptions | false;
  #locks: LockClient | undefined;

  constructor(client: SimClient, core: ClientCore, cache: CacheOptions | false) {
    this.#cache = cache;
    this.#client = client;
    this.core = core;
  }

  get host(): Host {
    return this.#client.host;
  }

  get locks(): LockClient {
    this.#locks ??= new LockClient(this.core, { cache: this.#cache });
    return this.#locks;
  }

  add(name: string, by: number): Promise<unknown> {
    return this.core.execute("tally", "add", { name, by });
  }

  sum(name: string): Promise<unknown> {
    return this.core.ask("tally", "sum", name);
  }

  put(key: string, value: KvValue): Promise<unknown> {
    return this.core.execute("kv", "put", { key, value });
  }

  async get(key: string): Promise<unknown> {
    const found = (await this.core.ask("kv", "get", key)) as { readonly value: unknown } | undefined;
    return found?.value;
  }

  die(): void {
    this.#client.die();
  }
}
