/**
 * One run from one seed: a cluster and its clients in a world in which anything may fail, then one in which all is well and
 * everything must come to a good end.
 * @module
 */

import { FaultInjector, heal } from "./faults/faults.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { BOOTSTRAP_FAULTS } from "./faults/timed.ts";
import { MembershipOperator } from "./membership-operator.ts";
import type { Violation } from "./oracle/oracle.ts";
import { grown, type Sizes, sizesOf } from "./oracle/rules/liveness.ts";
import type { Plan } from "./plan.ts";
import { changesOf } from "./view-changes.ts";
import { type ClusterParts, SimCluster, stackOf } from "./world/cluster.ts";
import type { Scheduled } from "./world/event-queue.ts";
import type { SimNode } from "./world/node.ts";
import type { Random } from "./world/random.ts";
import { Spinning } from "./world/world.ts";

/** Someone other than the clients who acts on the cluster during a run. */
export interface Operator {
  /** Called as the fault phase begins. */
  start(): void;
  /** Called after the faults, when the clients have finished. `until` returns false if the condition does not hold in time. */
  finish?(until: (condition: () => boolean) => Promise<boolean>): Promise<void>;
  /** Called last, if no rule was broken. It may take the cluster apart. */
  conclude?(): Promise<void>;
}

export interface Parts extends ClusterParts {
  readonly operators?: (cluster: SimCluster) => readonly Operator[];
}

export interface Outcome {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly hash: string;
  readonly steps: number;
  readonly simulatedMs: number;
  readonly calls: number;
  readonly counts: ReadonlyMap<string, number>;
  readonly trace: readonly string[];
}

const POLL_MS = 50;
/** After the faults end, all calls must finish within this time plus the workload's `extraMs`. */
const FINISH_MS = 60_000;
/** After all calls have ended, all nodes are members and equal within this time. */
const CONVERGE_MS = 60_000;
const SETTLE_MS = 1000;
/** With every message under way for long all takes longer by this. */
const FAR_SLOWNESS = 4;
/**
 * A view that was all but chosen in the trouble may be run to its end when all are equal, and each whom it leaves out comes back in
 * a view of its own; after that none is made any more.
 */
const LATE_VIEWS = 1;
/** Of the faults that last, so many come as another node is about to be restarted, most often in good order. */
const RESTART_CHANCE = 0.5;
const GRACEFUL_CHANCE = 0.7;
const RESTART_ALL_CHANCE = 0.3;
const RESTART_MS = 100;
/** In so many runs it is looked at for longer what comes of it: for so long until it has settled, and as long again. */
const STABILITY_CHECK_CHANCE = 0.1;
const STABILITY_CHECK_MS = 10_000;
const MAX_VIEWS_UNDER_LASTING_FAULT = 2;
const QUIET_MS = 200;
/** In some runs the look is so long that what grows with each heartbeat shows; in all it would take longer than the trouble. */
const LONG_QUIET_MS = 5000;
const LONG_QUIET_CHANCE = 0.1;
/** Timers, frames under way and redials differ from moment to moment by so much; frames by more if each is under way for long. */
const SLACK = { scheduled: 20, timers: 3, connections: 3 } as const;

export async function simulateSeed(seed: number, plan: Plan, parts: Parts, tracing: boolean = false): Promise<Outcome> {
  const cluster = new SimCluster(seed, plan, parts, tracing);
  await new Run(cluster, plan, parts).go();
  const { world, workload, violation, oracle } = cluster;
  const { facts } = oracle;
  for (const change of changesOf(facts.chosen, plan.options.minCopies)) world.trace.count(change);
  return {
    seed,
    violation,
    hash: world.trace.hash(),
    steps: world.steps,
    simulatedMs: world.now,
    calls: workload.answered,
    counts: new Map([...world.trace.counts(), ...(workload.counts ?? [])]),
    trace: world.trace.lines,
  };
}

class Run {
  readonly #cluster: SimCluster;
  readonly #plan: Plan;
  readonly #random: Random;
  /** Whom the fault that lasts has befallen, and how it ends. */
  #victims: readonly SimNode[] = [];
  readonly #victimCounts: Random;
  readonly #restarts: Random;
  readonly #mixtures: Random;
  /** Everything takes so many times as long. */
  readonly #slowness: number;
  /** The restart of another node, and whether that is over. */
  #restart: Scheduled | undefined;
  #isBack: () => boolean = () => true;
  #repair: (() => void) | undefined;
  readonly #operators: readonly Operator[];
  readonly #membership: MembershipOperator | undefined;

  constructor(cluster: SimCluster, plan: Plan, parts: Parts) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#operators = parts.operators?.(cluster) ?? [];
    if (plan.changes > 0 || plan.isLastAdded) this.#membership = this.#makeMembershipOperator();
    this.#random = cluster.world.random.fork("lasting");
    this.#restarts = cluster.world.random.fork("restarts");
    this.#victimCounts = cluster.world.random.fork("crowds");
    this.#mixtures = cluster.world.random.fork("mixtures");
    this.#slowness = plan.distance > 0 ? FAR_SLOWNESS : 1;
    if (plan.distance > 0) this.#moveApart(plan.distance * plan.options.suspectMs);
  }

  #moveApart(ms: number): void {
    const { network, world } = this.#cluster;
    network.setUsual({ delay: { min: ms, max: 1.1 * ms, rare: 1.2 * ms }, rate: network.usual.rate });
    world.trace.count("far apart");
  }

  async go(): Promise<void> {
    const { world } = this.#cluster;
    try {
      await this.#faultPhase();
      if (!this.#isBroken) await this.#recovery();
      if (!this.#isBroken) this.#cluster.workload.judge((...question) => this.#cluster.oracle.ask(...question));
      if (!this.#isBroken) await this.#conclusion();
      for (const operator of this.#operators) if (!this.#isBroken) await operator.conclude?.();
    } catch (error) {
      if (error instanceof Spinning) this.#stuck(error.message);
      else this.#cluster.found({ rule: 0, statement: "No unexpected error is thrown.", text: stackOf(error) });
    }
    world.trace.fold(world.steps);
  }

  get #isBroken(): boolean {
    return this.#cluster.violation !== undefined;
  }

  /** Anything may fail. */
  async #faultPhase(): Promise<void> {
    const { world, nodes, clients, faults: ctx } = this.#cluster;
    const { faults, faultEveryMs, faultPhaseMs, startMs } = this.#plan;
    const random = world.random.fork("faults");
    this.#injectBootstrapFault();
    for (const node of nodes) world.after(random.between(0, startMs), () => node.start());
    for (const client of clients) world.after(random.between(0, startMs), () => client.start());
    for (const operator of this.#operators) operator.start();
    this.#membership?.begin(this.#plan.changes, startMs, faultPhaseMs);
    const injector = new FaultInjector(ctx, random, faults, faultEveryMs);
    await this.#until(faultPhaseMs, () => this.#cluster.isIdle && world.now > startMs);
    injector.stop();
  }

  #injectBootstrapFault(): void {
    const { world, faults: ctx } = this.#cluster;
    const { bootstrapFault } = this.#plan;
    if (bootstrapFault === undefined) return;
    BOOTSTRAP_FAULTS[bootstrapFault]?.(ctx, world.random.fork("founding"), () => world.trace.count(bootstrapFault));
  }

  /** All is well: calls end, nodes become equal, nothing grows. */
  async #recovery(): Promise<void> {
    const cluster = this.#cluster;
    const { world } = cluster;
    heal(cluster.faults);
    this.#membership?.onHealed();
    // A primary tries for so long to have a change decided.
    const { faults: ctx } = this.#cluster;
    if (ctx.removesUntil > 0) ctx.removesUntil = world.now + 5 * this.#plan.options.suspectMs;
    for (const kind of this.#plan.lasting) if (!this.#isBroken) await this.#serveWithout(kind);
    this.#endLastingFault();
    await this.#finish();
    for (const operator of this.#operators)
      if (!this.#isBroken) await operator.finish?.((condition) => this.#until(FINISH_MS, condition));
    if (this.#isBroken) return;
    cluster.closeClients();
    if (!(await this.#until(CONVERGE_MS, () => this.#isBack() && cluster.isMembershipRestored && cluster.isConverged)))
      return this.#stuck(`nodes differ: ${cluster.views()}`);
    this.#membership?.end();
    const { newestChosen } = cluster.oracle.facts;
    // Sessions that nobody closed come to their end first, and connections that are being made anew are made.
    await this.#until(1.2 * this.#plan.sessionTtlMs, () => cluster.hasNoSessions);
    if (!(await this.#until(CONVERGE_MS, () => cluster.isMeshed)))
      return this.#stuck("some nodes have no connection to each other");
    // What was claimed to be run once is forgotten by itself, in a last entry.
    if (cluster.workload.ticks !== true) await this.#until(CONVERGE_MS, () => cluster.hasNoDeadlines);
    await this.#run(world.now + SETTLE_MS);
    const before = this.#sizes();
    await this.#run(world.now + (world.random.fork("quiet").chance(LONG_QUIET_CHANCE) ? LONG_QUIET_MS : QUIET_MS));
    const growth = grown(before, this.#sizes(), { ...SLACK, scheduled: this.#slowness * SLACK.scheduled });
    // Machines that act by themselves never rest: they are looked at between two ticks.
    if (cluster.workload.ticks === true) await this.#until(CONVERGE_MS, () => cluster.isConverged);
    else if (growth !== undefined) this.#stuck(growth);
    const views = cluster.oracle.facts.newestChosen - newestChosen;
    if (views > LATE_VIEWS + cluster.nodes.length)
      this.#stuck(`${views} views are made while all is well: ${cluster.views()}`);
    cluster.workload.rested?.();
    cluster.oracle.ended();
  }

  /** One client more looks at how it all ended. */
  async #conclusion(): Promise<void> {
    const { workload, clients } = this.#cluster;
    if (workload.conclude?.() !== true || this.#isBroken) return;
    clients[0]?.die();
    clients[0]?.start();
    if (!(await this.#ended(FINISH_MS, () => this.#cluster.isIdle))) this.#stuck(workload.open());
  }

  /**
   * Injects a lasting fault, and checks that the cluster serves without its victims. The previous lasting fault ends at the same
   * moment. Several victims, up to a minority, are chosen only while the view must survive the loss of any minority.
   */
  async #serveWithout(kind: string): Promise<void> {
    const { world, faults: ctx, nodes } = this.#cluster;
    const candidates = this.#random.shuffle(nodes.filter((node) => !this.#victims.includes(node)));
    const max = this.#victimCounts.integer(1, Math.ceil(nodes.length / 2) - 1);
    let victims: readonly SimNode[] = [];
    if (max > 1) this.#endLastingFault();
    const isFound = (): boolean => {
      if (max === 1 || this.#cluster.isComplete || this.#cluster.toleratesAnyMinority)
        victims = this.#expendable(candidates, max);
      return victims.length > 0;
    };
    // The last victims may themselves have to join before another can be missed.
    if (!isFound()) this.#endLastingFault();
    if (!(await this.#until(CONVERGE_MS, isFound)))
      return this.#stuck(`no node can be missed: ${this.#cluster.views()}`);
    // A rule may have been broken meanwhile: then nobody was looked for any more.
    if (this.#isBroken) return;
    world.trace.count(kind);
    if (victims.length > 1) world.trace.count("several missing");
    if (victims.length > 1 && !this.#cluster.isComplete) world.trace.count("several missing from a shrunken view");
    this.#endLastingFault();
    const ends = victims.map((victim, index) => {
      const victimKind = index > 0 ? this.#mixtures.pick(this.#plan.lasting) : kind;
      if (victimKind !== kind) world.trace.count("several kinds of missing");
      world.trace.log(victim.id, victimKind);
      return (LASTING_FAULTS[victimKind] as (typeof LASTING_FAULTS)[string])(victim, ctx);
    });
    this.#repair = () => {
      for (const end of ends) end();
    };
    this.#victims = victims;
    if (this.#plan.restarts && this.#restarts.chance(RESTART_CHANCE)) this.#restartBeside(victims);
    await this.#finish();
    if (this.#restarts.chance(STABILITY_CHECK_CHANCE)) await this.#checkStable(kind);
  }

  /** Whoever cannot be a member for long is not let in and left out again and again. */
  async #checkStable(kind: string): Promise<void> {
    const { world, oracle } = this.#cluster;
    await this.#run(world.now + STABILITY_CHECK_MS);
    const before = oracle.facts.newestChosen;
    await this.#run(world.now + STABILITY_CHECK_MS);
    const views = oracle.facts.newestChosen - before;
    if (views > MAX_VIEWS_UNDER_LASTING_FAULT)
      this.#stuck(`${views} views come while one node ${kind}: ${this.#cluster.views()}`);
  }

  /** The first of these without whom, together, the others can go on; at most so many. */
  #expendable(candidates: readonly SimNode[], max: number): readonly SimNode[] {
    const found: SimNode[] = [];
    for (const node of candidates)
      if (found.length < max && node.up && this.#cluster.canServeWithout([...found, node])) found.push(node);
    return found;
  }

  /**
   * Some other node is restarted in the moment in which nobody may have noticed yet that the victims are away; or all are, the
   * victims too: then nobody remembers whom it could reach.
   */
  #restartBeside(victims: readonly SimNode[]): void {
    const { world, nodes } = this.#cluster;
    const random = this.#restarts;
    const other = random.pick(nodes.filter((node) => !victims.includes(node)));
    const wanted = random.chance(RESTART_ALL_CHANCE) ? nodes : [other];
    this.#restart = world.after(random.between(0, this.#plan.options.suspectMs), () => {
      const restarted = wanted.filter(({ up, autoRestart, host }) => up && autoRestart && host.proc?.paused !== true);
      const starts = restarted.map(({ host }) => host.proc);
      this.#isBack = () => restarted.every(({ up, host }, at) => up && host.proc !== starts[at]);
      if (restarted.length > 0) world.trace.count(wanted === nodes ? "all restarted beside" : "restarted beside");
      const isGraceful = wanted !== nodes && random.chance(GRACEFUL_CHANCE);
      for (const node of restarted) {
        if (isGraceful) node.stop();
        else {
          node.die("kill");
          world.after(RESTART_MS, () => node.start());
        }
      }
    });
  }

  #makeMembershipOperator(): MembershipOperator {
    const { network, nodes, oracle, faults: ctx } = this.#cluster;
    return new MembershipOperator({
      network,
      nodes,
      mayRemove: () => nodes.every(({ hasCorruptSnapshot }) => !hasCorruptSnapshot),
      view: () => oracle.facts.chosen.get(oracle.facts.newestChosen),
      added: this.#plan.isLastAdded ? nodes.at(-1)?.id : undefined,
      asks: () => {
        ctx.removesUntil = Number.POSITIVE_INFINITY;
      },
      unexpected: (error) =>
        this.#cluster.violated(3, `an operator who changes the membership is given ${String(error)}`),
    });
  }

  #endLastingFault(): void {
    this.#repair?.();
    this.#repair = undefined;
    this.#restart?.cancel();
  }

  /** Every client ends what it has to do, and has an answer to a call that it makes now. */
  async #finish(): Promise<void> {
    const cluster = this.#cluster;
    if (this.#isBroken) return;
    const isAnswered = cluster.probe();
    const { startMs } = this.#plan;
    const isOver = (): boolean => isAnswered() && cluster.isIdle && cluster.world.now > startMs;
    const finishMs = this.#slowness * (FINISH_MS + (cluster.workload.extraMs ?? 0));
    if (!(await this.#ended(finishMs, isOver))) this.#stuck(`${cluster.workload.open()}: ${cluster.views()}`);
  }

  /** Whether it is so in time, or later in a workload that goes on until then. */
  async #ended(ms: number, condition: () => boolean): Promise<boolean> {
    const { workload, world } = this.#cluster;
    while (!(await this.#until(ms, condition))) if (world.now - (workload.progressAt ?? 0) >= ms) return false;
    return true;
  }

  #sizes(): Sizes {
    const { world, oracle, network, nodes } = this.#cluster;
    const sizes: Record<string, number> = {
      scheduled: world.scheduled,
      timers: nodes.reduce((sum, { host }) => sum + (host.proc?.timers ?? 0), 0),
      connections: network.connections().length,
      committed: oracle.facts.committedThrough,
    };
    for (const { id, core } of nodes) {
      if (core === undefined) continue;
      for (const [name, size] of Object.entries(sizesOf(core))) sizes[`${name} of ${id}`] = size;
    }
    return sizes;
  }

  #stuck(text: string): void {
    this.#cluster.violated(15, text);
  }

  /** Lets time pass until it is so, for at most so long; whether it is so. */
  async #until(ms: number, condition: () => boolean): Promise<boolean> {
    const { world } = this.#cluster;
    const end = world.now + ms;
    while (world.now < end && !this.#isBroken) {
      if (condition()) return true;
      await this.#run(Math.min(end, world.now + POLL_MS));
    }
    return this.#isBroken || condition();
  }

  async #run(until: number): Promise<void> {
    if (!this.#isBroken) await this.#cluster.world.run(until);
  }
}
