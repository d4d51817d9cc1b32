/**
 * One run of one seed. Faults are injected into a cluster and its clients. Then the faults end, and the cluster must
 * recover.
 * @module
 */

import { FaultInjector, heal } from "./faults/faults.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { BOOTSTRAP_FAULTS } from "./faults/timed.ts";
import { MembershipOperator } from "./membership-operator.ts";
import type { Violation } from "./oracle/oracle.ts";
import { grown, type Sizes, sizesOf } from "./oracle/rules/liveness.ts";
import type { Plan } from "./plan.ts";
import { deployInTurn } from "./rolling-deploy.ts";
import { changesOf } from "./view-changes.ts";
import { type ClusterParts, SimCluster, stackOf } from "./world/cluster.ts";
import type { Scheduled } from "./world/event-queue.ts";
import type { SimNode } from "./world/node.ts";
import type { Random } from "./world/random.ts";
import { Spinning } from "./world/world.ts";

/** An actor other than the clients, such as an operator that takes backups. */
export interface Operator {
  /** Called as the fault phase begins. */
  start(): void;
  /**
   * Called after the faults, when the clients have finished. `until` returns false if the condition does not hold in
   * time.
   */
  finish?(until: (condition: () => boolean) => Promise<boolean>): Promise<void>;
  /** Called last, if no rule was broken. It may stop nodes and change their data. */
  conclude?(): Promise<void>;
}

export interface Parts extends ClusterParts {
  readonly operators?: (cluster: SimCluster) => readonly Operator[];
  /** Whether the newest build is deployed in an orderly way, before any fault. */
  readonly deploys?: boolean;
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
/** The base time limit for all calls to finish after the faults end. `#finish` extends it. */
const FINISH_MS = 60_000;
/** After all calls have ended, all nodes must be equal members within this time. */
const CONVERGE_MS = 60_000;
const SETTLE_MS = 1000;
/** Time limits are multiplied by this when the nodes are far apart. */
const FAR_SLOWNESS = 4;
/**
 * A view that was nearly decided during the faults may be completed after the nodes have converged. Each node that it
 * leaves out then returns in one further view.
 */
const LATE_VIEWS = 1;
/** The probability that another node restarts as a lasting fault begins. */
const RESTART_PROBABILITY = 0.5;
const GRACEFUL_PROBABILITY = 0.7;
const RESTART_ALL_PROBABILITY = 0.3;
const RESTART_MS = 100;
/**
 * The probability of checking that views stop changing under a lasting fault. The check waits twice: to settle, and to
 * observe.
 */
const STABILITY_CHECK_PROBABILITY = 0.1;
const STABILITY_CHECK_MS = 10_000;
const MAX_VIEWS_UNDER_LASTING_FAULT = 2;
const QUIET_MS = 200;
/** A long idle period exposes state that grows with each heartbeat. It is slow, so only some runs have one. */
const LONG_QUIET_MS = 5000;
const LONG_QUIET_PROBABILITY = 0.1;
/**
 * How much these counts vary in an idle cluster. `scheduled` includes frames in flight, so it scales with the distance.
 */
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
  /** The nodes under the current lasting fault. */
  #victims: readonly SimNode[] = [];
  readonly #victimCounts: Random;
  readonly #restarts: Random;
  readonly #mixtures: Random;
  /** The factor on all time limits. */
  readonly #slowness: number;
  /** The pending restart that accompanies a lasting fault. */
  #restart: Scheduled | undefined;
  #isBack: () => boolean = () => true;
  #repair: (() => void) | undefined;
  readonly #operators: readonly Operator[];
  readonly #membership: MembershipOperator | undefined;
  readonly #deploys: boolean;

  constructor(cluster: SimCluster, plan: Plan, parts: Parts) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#deploys = parts.deploys === true;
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

  async #faultPhase(): Promise<void> {
    const { world, nodes, clients, faults: ctx } = this.#cluster;
    const { faults, faultEveryMs, faultPhaseMs, startMs } = this.#plan;
    const random = world.random.fork("faults");
    this.#injectBootstrapFault();
    for (const node of nodes) world.after(random.between(0, startMs), () => node.start());
    for (const client of clients) world.after(random.between(0, startMs), () => client.start());
    const failure = this.#deploys ? await deployInTurn(this.#cluster, this.#until.bind(this)) : undefined;
    if (failure !== undefined) return this.#stuck(`in the deploy, ${failure}: ${this.#cluster.views()}`);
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

  /** Ends the faults, and checks that calls finish, nodes converge and nothing grows. */
  async #recovery(): Promise<void> {
    const cluster = this.#cluster;
    const { world } = cluster;
    heal(cluster.faults);
    this.#membership?.onHealed();
    // A primary keeps trying to decide a removal for about this long.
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
    // Wait until abandoned sessions have expired and all connections are back, so that neither counts as growth.
    await this.#until(1.2 * this.#plan.sessionTtlMs, () => cluster.hasNoSessions);
    if (!(await this.#until(CONVERGE_MS, () => cluster.isMeshed)))
      return this.#stuck("some nodes have no connection to each other");
    // Expiries, such as that of a `runOnce` claim, still append entries.
    if (cluster.workload.ticks !== true) await this.#until(CONVERGE_MS, () => cluster.hasNoDeadlines);
    await this.#run(world.now + SETTLE_MS);
    const before = this.#sizes();
    await this.#run(world.now + (world.random.fork("quiet").chance(LONG_QUIET_PROBABILITY) ? LONG_QUIET_MS : QUIET_MS));
    // Clocks keep drifting, so the primary may have corrected the calendar once, with one entry.
    const hasCalendar = cluster.nodes.some(({ core }) => core?.state.calendarOffset !== undefined);
    const logSizes = Object.keys(before).filter((name) => /^(committed|entries|applied)/.test(name));
    const correction = Object.fromEntries(logSizes.map((name) => [name, hasCalendar ? 1 : 0]));
    const slack = { ...SLACK, ...correction, scheduled: this.#slowness * SLACK.scheduled };
    const growth = grown(before, this.#sizes(), slack);
    // A machine with deadlines never stops appending, so its replicas are compared between two ticks.
    if (cluster.workload.ticks !== true && growth !== undefined) this.#stuck(growth);
    else await this.#until(CONVERGE_MS, () => cluster.isConverged);
    const views = cluster.oracle.facts.newestChosen - newestChosen;
    if (views > LATE_VIEWS + cluster.nodes.length)
      this.#stuck(`${views} views are made while all is well: ${cluster.views()}`);
    cluster.workload.rested?.();
    cluster.oracle.ended();
  }

  /** Restarts the first client for the workload's final check. */
  async #conclusion(): Promise<void> {
    const { workload, clients } = this.#cluster;
    if (workload.conclude?.() !== true || this.#isBroken) return;
    clients[0]?.die();
    clients[0]?.start();
    if (!(await this.#ended(FINISH_MS, () => this.#cluster.isIdle))) this.#stuck(workload.open());
  }

  /**
   * Injects a lasting fault, and checks that the cluster serves without its victims. The previous lasting fault ends at
   * the same moment. Several victims, up to a minority, are chosen only while the view must survive the loss of any
   * minority.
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
    // The previous victims may have to rejoin before the cluster can spare another node.
    if (!isFound()) this.#endLastingFault();
    if (!(await this.#until(CONVERGE_MS, isFound)))
      return this.#stuck(`no node can be missed: ${this.#cluster.views()}`);
    // `#until` also returns true after a violation, and then there may be no victims.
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
    if (this.#plan.restarts && this.#restarts.chance(RESTART_PROBABILITY)) this.#restartBeside(victims);
    await this.#finish();
    if (this.#restarts.chance(STABILITY_CHECK_PROBABILITY)) await this.#checkStable(kind);
  }

  /** A node that cannot stay a member must not be admitted and dropped over and over. */
  async #checkStable(kind: string): Promise<void> {
    const { world, oracle } = this.#cluster;
    await this.#run(world.now + STABILITY_CHECK_MS);
    const before = oracle.facts.newestChosen;
    await this.#run(world.now + STABILITY_CHECK_MS);
    const views = oracle.facts.newestChosen - before;
    if (views > MAX_VIEWS_UNDER_LASTING_FAULT)
      this.#stuck(`${views} views come while one node ${kind}: ${this.#cluster.views()}`);
  }

  /** Up to `max` of the candidates, chosen so that the cluster can serve with all of them absent. */
  #expendable(candidates: readonly SimNode[], max: number): readonly SimNode[] {
    const found: SimNode[] = [];
    for (const node of candidates)
      if (found.length < max && node.up && this.#cluster.canServeWithout([...found, node])) found.push(node);
    return found;
  }

  /**
   * Restarts another node before the victims' absence may have been noticed. Or restarts all nodes, so that none
   * remembers which peers it could reach.
   */
  #restartBeside(victims: readonly SimNode[]): void {
    const { world, nodes } = this.#cluster;
    const random = this.#restarts;
    const other = random.pick(nodes.filter((node) => !victims.includes(node)));
    const wanted = random.chance(RESTART_ALL_PROBABILITY) ? nodes : [other];
    this.#restart = world.after(random.between(0, this.#plan.options.suspectMs), () => {
      const restarted = wanted.filter(({ up, autoRestart, host }) => up && autoRestart && host.proc?.paused !== true);
      const starts = restarted.map(({ host }) => host.proc);
      this.#isBack = () => restarted.every(({ up, host }, at) => up && host.proc !== starts[at]);
      if (restarted.length > 0) world.trace.count(wanted === nodes ? "all restarted beside" : "restarted beside");
      const isGraceful = wanted !== nodes && random.chance(GRACEFUL_PROBABILITY);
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

  /** Every client must finish its workload and get an answer to one new call. */
  async #finish(): Promise<void> {
    const cluster = this.#cluster;
    if (this.#isBroken) return;
    const isAnswered = cluster.probe();
    const { startMs } = this.#plan;
    const isOver = (): boolean => isAnswered() && cluster.isIdle && cluster.world.now > startMs;
    // Work that was scheduled while the calendar was ahead is not due until the calendar reaches that date again.
    const leadMs = Math.max(...cluster.nodes.map(({ host }) => host.maxWallLeadMs));
    const finishMs = this.#slowness * (FINISH_MS + (cluster.workload.extraMs ?? 0)) + leadMs;
    if (!(await this.#ended(finishMs, isOver))) this.#stuck(`${cluster.workload.open()}: ${cluster.views()}`);
  }

  /** Like `#until`, but it keeps waiting while the workload makes progress. */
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

  /** Runs until the condition holds or a rule is broken, and returns true. Returns false after `ms`. */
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
