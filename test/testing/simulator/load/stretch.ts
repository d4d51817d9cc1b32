/**
 * Rule 40. A busy client keeps the cluster loaded, a crowd holds locks, and a bystander makes one call of each kind
 * after another. They go on through one event, such as a failover.
 * @module
 */
import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { type SimCluster, stackOf } from "../../../../src/testing/simulator/world/cluster.ts";
import { FAST_DISK } from "../../../../src/testing/simulator/world/disk.ts";
import type { SimNode } from "../../../../src/testing/simulator/world/node.ts";
import { Host, type SimProcess } from "../../../../src/testing/simulator/world/process.ts";
import { sleeper } from "../../../../src/testing/simulator/world/sim-client.ts";
import type { CampaignPlan } from "../plan.ts";
import { appOf, connectWith, Sagas, SHOP_CALLS } from "./calls.ts";
import { listenQueues } from "./listen-queues.ts";
import { LOAD_KINDS, type LoadPlan } from "./plan.ts";

const POLL_MS = 10;
const SETTLE_MS = 60_000;
/** The commands and reads that one saga needs in a row. */
const SAGA_CALLS = 10;
/** A read may have to wait for a tick entry too, and a subscription is a read that then waits for its own turn. */
const STAGES = { commands: 1, localReads: 1, reads: 2, subscriptions: 3 };

/** Ends the stretch early: a rule is broken, or a plan beyond the limit is not served. */
class Over extends Error {}

export class Stretch {
  readonly cluster: SimCluster;
  readonly plan: CampaignPlan;
  readonly load: LoadPlan;
  readonly #transportOf: ReturnType<typeof listenQueues>;
  readonly #hosts: Host[] = [];
  readonly #pending = new Set<{ readonly what: string; readonly since: number; readonly calls: number }>();
  /** Waits count from this time. During an event they do not count, but no call may fail. */
  #timedFrom = Infinity;
  #started = 0;

  constructor(cluster: SimCluster, plan: CampaignPlan, load: LoadPlan) {
    this.cluster = cluster;
    this.plan = plan;
    this.load = load;
    this.#transportOf = listenQueues(cluster.network, load.acceptMs);
  }

  get now(): number {
    return this.cluster.world.now;
  }

  get primary(): SimNode {
    const { facts } = this.cluster.oracle;
    return this.cluster.node(facts.chosen.get(facts.newestChosen)!.primary);
  }

  slowDisks(): void {
    const { syncMs } = this.load;
    for (const { disk } of this.cluster.nodes)
      disk.latency = { ...FAST_DISK, sync: { min: 0.9 * syncMs, max: syncMs } };
  }

  async run(play: (stretch: Stretch) => Promise<void>): Promise<void> {
    const { cluster, load } = this;
    const { trace } = cluster.world;
    try {
      await this.until(
        "the cluster is whole",
        () => cluster.isMembershipRestored && cluster.isComplete && cluster.isConverged && cluster.isMeshed,
      );
      trace.log("", `-- steady load ${JSON.stringify(load)}`);
      await this.#gatherCrowd();
      await this.#startClients();
      this.slowDisks();
      await this.steady();
      trace.log("", `-- ${load.event}`);
      await play(this);
      trace.count(load.isWithinLimit ? `load: ${load.event}` : "load: beyond the limit");
    } catch (error) {
      if (!(error instanceof Over)) throw error;
    }
    this.killClients();
    const build = Math.max(...cluster.nodes.map((node) => node.build));
    for (const node of cluster.nodes) {
      if (node.started < build) node.die("kill");
      Object.assign(node, { build, autoRestart: true, watch: undefined });
      node.disk.latency = FAST_DISK;
      node.start();
    }
  }

  /** Holds the bystander to the bound, for long enough that a starved call shows. */
  async steady(): Promise<void> {
    this.#timedFrom = this.now;
    await this.passes(1000 + 6 * this.load.syncMs);
    await this.recovers();
    this.#timedFrom = Infinity;
  }

  /** Waits for the calls that are in flight now. */
  async recovers(): Promise<void> {
    const begun = [...this.#pending];
    await this.until("the calls in flight end", () => !begun.some((call) => this.#pending.has(call)));
  }

  failed(text: string): void {
    if (this.load.isWithinLimit)
      this.cluster.violated(40, `${text}; ${this.cluster.views()}; ${JSON.stringify(this.load)}`);
  }

  passes(ms: number): Promise<void> {
    const end = this.now + ms;
    return this.until("time passes", () => this.now >= end, Infinity);
  }

  async until(
    what: string,
    condition: () => boolean,
    withinMs: number = SETTLE_MS + SAGA_CALLS * this.load.boundMs,
  ): Promise<void> {
    for (const end = this.now + withinMs; !condition(); await this.cluster.world.run(this.now + POLL_MS)) {
      for (const { what, since, calls } of this.#pending) {
        const boundMs = Math.round(calls * this.load.boundMs);
        if (this.now - Math.max(since, this.#timedFrom) > boundMs) this.failed(`${what} wait for over ${boundMs} ms`);
      }
      if (this.now > end) this.failed(`not within ${Math.round(withinMs)} ms: ${what}`);
      if (this.now > end || this.cluster.violation !== undefined) throw new Over();
    }
  }

  async awaits(what: string, promise: Promise<unknown>, withinMs?: number): Promise<void> {
    let isOver = false;
    void this.#checked(what, promise).then(() => (isOver = true));
    this.cluster.world.touch();
    await this.until(what, () => isOver, withinMs);
  }

  process(name: string): SimProcess {
    const host = new Host(this.cluster.world, `${name}${++this.#started}`, { promises: true });
    this.#hosts.push(host);
    return host.start(() => {});
  }

  connect(proc: SimProcess): ClientCore {
    return connectWith(this.load.sessionTtlMs)(
      this.#transportOf(proc),
      proc,
      this.cluster.nodes.map(({ url }) => url),
    );
  }

  /** A client that must keep its session. */
  client(name: string): ClientCore {
    const proc = this.process(name);
    const core = this.connect(proc);
    core.onSession((change) => {
      if (change.type === "lost" && proc.alive) this.failed(`${proc.host.name} loses its session: ${change.reason}`);
    });
    return core;
  }

  killClients(spared: readonly SimProcess[] = []): void {
    for (const host of this.#hosts) if (!spared.includes(host.proc!)) host.die("kill");
    this.#pending.clear();
  }

  async #gatherCrowd(): Promise<void> {
    for (let holder = 0; holder < this.load.crowd; holder++)
      await this.awaits("a lock is granted", appOf(this.client("holder")).locks.acquire(`held/${holder}`));
    if (this.load.crowd > 0) this.cluster.world.trace.count("load: crowd");
  }

  async #startClients(): Promise<void> {
    const { kinds, lanes, handlerMs } = this.load;
    const [busy, bystander] = [this.client("busy"), this.client("bystander")];
    await this.awaits("sessions open", Promise.all([busy.openSession(), bystander.openSession()]));
    for (const kind of kinds) {
      for (let lane = 0; lane < lanes; lane++) {
        // Each input is new, because subscriptions with the same input share a result.
        const call = (round: number) => SHOP_CALLS[kind](busy, { key: `${lane}`, note: `${round}`, ms: handlerMs });
        this.#repeat(busy, `the busy client's ${kind}`, STAGES[kind] + 1, 0, call);
      }
    }
    const app = appOf(bystander);
    const repeat = (what: string, calls: number, call: (round: number) => Promise<unknown>) =>
      this.#repeat(bystander, what, calls, 100 * calls, call);
    for (const kind of LOAD_KINDS) repeat(kind, STAGES[kind], () => SHOP_CALLS[kind](bystander, { key: "own" }));
    repeat("locks", 2, async () => (await app.locks.acquire("own")).release());
    repeat("new clients", 4, async () => {
      const newcomer = this.connect(bystander.environment as SimProcess);
      await newcomer.openSession();
      await newcomer.close();
    });
    const changes = app.kv.watch({ prefix: "own" });
    repeat("watches", STAGES.commands + STAGES.subscriptions, (value) =>
      Promise.all([changes.next(), value > 0 && app.kv.put({ key: "own", value: `${value}` })]),
    );
    const sagas = new Sagas(this.cluster.violated);
    sagas.work(app, "own");
    repeat("jobs", SAGA_CALLS, (round) => sagas.run(app, "own", `${round}`));
  }

  /** `call` makes up to `calls` calls in a row. */
  #repeat(
    { environment }: ClientCore,
    what: string,
    calls: number,
    pauseMs: number,
    call: (round: number) => Promise<unknown>,
  ): void {
    const loop = async (): Promise<void> => {
      for (let round = 0; ; round++) {
        const pending = { what, calls, since: this.now };
        this.#pending.add(pending);
        await call(round).finally(() => this.#pending.delete(pending));
        await sleeper(environment as SimProcess)(pauseMs * environment.random());
      }
    };
    void this.#checked(what, loop());
  }

  #checked(what: string, promise: Promise<unknown>): Promise<unknown> {
    return promise.catch((error) => {
      if (error instanceof ViewstampError) this.failed(`${what}: ${error.code}: ${error.message}`);
      else this.cluster.found({ rule: 0, statement: "No unexpected error is thrown.", text: stackOf(error) });
    });
  }
}
