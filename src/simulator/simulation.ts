/**
 * One run from one seed: a cluster and its clients in a world in which anything may fail, then one in which all is well and
 * everything must come to a good end.
 * @module
 */

import { heal, Trouble } from "./faults/faults.ts";
import { FOUNDING_FAULTS } from "./faults/instants.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { Afterlife, type KnownCopy } from "./operators/afterlife.ts";
import { Copier } from "./operators/copier.ts";
import { Registrar } from "./operators/registrar.ts";
import type { Violation } from "./oracle/ledger.ts";
import { grown, type Sizes, sizesOf } from "./oracle/rules/good-end.ts";
import type { Plan } from "./plan.ts";
import { changesOf } from "./view-changes.ts";
import type { Planned } from "./world/agenda.ts";
import { type ClusterParts, SimCluster, stackOf } from "./world/cluster.ts";
import type { SimNode } from "./world/node.ts";
import type { Random } from "./world/random.ts";
import { Spinning } from "./world/world.ts";

/** The real parts that a run is about, as its plan wants them. */
export type Parts = (plan: Plan) => ClusterParts;

export interface Outcome {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly hash: string;
  readonly steps: number;
  readonly simulatedMs: number;
  readonly calls: number;
  readonly counts: ReadonlyMap<string, number>;
  readonly story: readonly string[];
}

const LEAST_STEP_MS = 50;
/** After everything has healed, all calls end within this time, and so much more for each call and round of the lock tester. */
const FINISH_MS = 60_000;
const FINISH_MS_PER_CALL = 50;
const FINISH_MS_PER_ROUND = 400;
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
const RESTARTED = 0.5;
const IN_GOOD_ORDER = 0.7;
const ALL_RESTARTED = 0.3;
const RESTART_MS = 100;
/** In so many runs it is looked at for longer what comes of it: for so long until it has settled, and as long again. */
const LONG_LASTING = 0.1;
const LONG_LASTING_MS = 10_000;
const MOST_VIEWS_BESIDE = 2;
const QUIET_MS = 200;
/** In some runs the look is so long that what grows with each heartbeat shows; in all it would take longer than the trouble. */
const LONG_QUIET_MS = 5000;
const LONG_QUIET = 0.1;
/** Timers, frames under way and redials differ from moment to moment by so much; frames by more if each is under way for long. */
const SLACK = { planned: 20, timers: 3, connections: 3 } as const;

export async function simulateSeed(seed: number, plan: Plan, parts: Parts, tell: boolean = false): Promise<Outcome> {
  const clusterParts = parts(plan);
  const cluster = new SimCluster(seed, plan, clusterParts, tell);
  await new Run(cluster, plan, clusterParts).go();
  const { world, workload, violation, ledger } = cluster;
  const { facts } = ledger;
  for (const change of changesOf(facts.chosen, plan.options.minCopies)) world.story.count(change);
  return {
    seed,
    violation,
    hash: world.story.hash(),
    steps: world.steps,
    simulatedMs: world.now,
    calls: workload.answered,
    counts: new Map([...world.story.counts(), ...facts.locks.counts]),
    story: world.story.lines,
  };
}

class Run {
  readonly #cluster: SimCluster;
  readonly #plan: Plan;
  readonly #random: Random;
  /** Whom the fault that lasts has befallen, and how it ends. */
  #victims: readonly SimNode[] = [];
  readonly #crowds: Random;
  readonly #restarts: Random;
  readonly #mixtures: Random;
  /** Everything takes so many times as long. */
  readonly #slowness: number;
  /** The restart of another node, and whether that is over. */
  #restart: Planned | undefined;
  #isBack: () => boolean = () => true;
  #lifted: (() => void) | undefined;
  readonly #parts: ClusterParts;
  readonly #copies: KnownCopy[] = [];
  readonly #copier: Copier | undefined;
  readonly #registrar: Registrar | undefined;

  constructor(cluster: SimCluster, plan: Plan, parts: ClusterParts) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#parts = parts;
    if (plan.copies > 0 && cluster.workload.questions !== undefined) this.#copier = this.#makeCopier();
    if (plan.changes > 0 || plan.isLastAdded) this.#registrar = this.#makeRegistrar();
    this.#random = cluster.world.random.fork("lasting");
    this.#restarts = cluster.world.random.fork("restarts");
    this.#crowds = cluster.world.random.fork("crowds");
    this.#mixtures = cluster.world.random.fork("mixtures");
    this.#slowness = plan.distance > 0 ? FAR_SLOWNESS : 1;
    if (plan.distance > 0) this.#moveApart(plan.distance * plan.options.suspectMs);
  }

  #moveApart(ms: number): void {
    const { network, world } = this.#cluster;
    network.setUsual({ delay: { least: ms, most: 1.1 * ms, rare: 1.2 * ms }, rate: network.usual.rate });
    world.story.count("far apart");
  }

  async go(): Promise<void> {
    const { world } = this.#cluster;
    try {
      await this.#trouble();
      if (!this.#isBroken) await this.#recovery();
      if (!this.#isBroken) this.#cluster.workload.judge((...question) => this.#cluster.ledger.ask(...question));
      if (!this.#isBroken) await this.#conclusion();
      if (!this.#isBroken && this.#copies.length > 0)
        await new Afterlife(this.#cluster, this.#plan, this.#parts).begin(this.#copies);
    } catch (error) {
      if (error instanceof Spinning) this.#stuck(error.message);
      else this.#cluster.found({ rule: 0, statement: "No unexpected error is thrown.", text: stackOf(error) });
    }
    world.story.fold(world.steps);
  }

  get #isBroken(): boolean {
    return this.#cluster.violation !== undefined;
  }

  /** Anything may fail. */
  async #trouble(): Promise<void> {
    const { world, nodes, clients, stage } = this.#cluster;
    const { faults, faultEveryMs, troubleMs, startMs } = this.#plan;
    const random = world.random.fork("faults");
    this.#befallFounding();
    for (const node of nodes) world.after(random.between(0, startMs), () => node.start());
    for (const client of clients) world.after(random.between(0, startMs), () => client.start());
    this.#copier?.begin(this.#plan.copies, startMs, troubleMs);
    this.#registrar?.begin(this.#plan.changes, startMs, troubleMs);
    const trouble = new Trouble(stage, random, faults, faultEveryMs);
    await this.#until(troubleMs, () => this.#cluster.isIdle && world.now > startMs);
    trouble.stop();
  }

  #befallFounding(): void {
    const { world, stage } = this.#cluster;
    const { founding } = this.#plan;
    if (founding === undefined) return;
    FOUNDING_FAULTS[founding]?.(stage, world.random.fork("founding"), () => world.story.count(founding));
  }

  /** All is well: calls end, nodes become equal, nothing grows. */
  async #recovery(): Promise<void> {
    const cluster = this.#cluster;
    const { world } = cluster;
    heal(cluster.stage);
    this.#registrar?.insist();
    // A primary tries for so long to have a change decided.
    const { stage } = this.#cluster;
    if (stage.removesUntil > 0) stage.removesUntil = world.now + 5 * this.#plan.options.suspectMs;
    for (const kind of this.#plan.lasting) if (!this.#isBroken) await this.#without(kind);
    this.#lift();
    await this.#finish();
    await this.#lastCopy();
    if (this.#isBroken) return;
    cluster.closeClients();
    if (!(await this.#until(CONVERGE_MS, () => this.#isBack() && cluster.isLetBack && cluster.isConverged)))
      return this.#stuck(`nodes differ: ${cluster.views()}`);
    this.#registrar?.end();
    const { newestChosen } = cluster.ledger.facts;
    // Sessions that nobody closed come to their end first, and connections that are being made anew are made.
    await this.#until(1.2 * this.#plan.sessionTtlMs, () => cluster.hasNoSessions);
    if (!(await this.#until(CONVERGE_MS, () => cluster.isMeshed)))
      return this.#stuck("some nodes have no connection to each other");
    // What was claimed to be run once is forgotten by itself, in a last entry.
    if (cluster.workload.ticks !== true) await this.#until(CONVERGE_MS, () => cluster.hasNoDeadlines);
    await this.#run(world.now + SETTLE_MS);
    const before = this.#sizes();
    await this.#run(world.now + (world.random.fork("quiet").chance(LONG_QUIET) ? LONG_QUIET_MS : QUIET_MS));
    const growth = grown(before, this.#sizes(), { ...SLACK, planned: this.#slowness * SLACK.planned });
    // Machines that act by themselves never rest: they are looked at between two ticks.
    if (cluster.workload.ticks === true) await this.#until(CONVERGE_MS, () => cluster.isConverged);
    else if (growth !== undefined) this.#stuck(growth);
    const views = cluster.ledger.facts.newestChosen - newestChosen;
    if (views > LATE_VIEWS + cluster.nodes.length)
      this.#stuck(`${views} views are made while all is well: ${cluster.views()}`);
    cluster.workload.rested?.();
    cluster.ledger.ended();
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
   * All goes on without the victim; what befell the last one ends in the moment in which it befalls this one. Of several, as many as
   * a majority can miss, that cannot be asked: they may be all members of a view. It befalls them when all are members.
   */
  async #without(kind: string): Promise<void> {
    const { world, stage, nodes } = this.#cluster;
    const candidates = this.#random.shuffle(nodes.filter((node) => !this.#victims.includes(node)));
    const most = this.#crowds.integer(1, Math.ceil(nodes.length / 2) - 1);
    let victims: readonly SimNode[] = [];
    if (most > 1) this.#lift();
    const isFound = (): boolean => {
      if (most === 1 || this.#cluster.isWhole) victims = this.#missable(candidates, most);
      return victims.length > 0;
    };
    // The last victims may themselves have to join before another can be missed.
    if (!isFound()) this.#lift();
    if (!(await this.#until(CONVERGE_MS, isFound)))
      return this.#stuck(`no node can be missed: ${this.#cluster.views()}`);
    // A rule may have been broken meanwhile: then nobody was looked for any more.
    if (this.#isBroken) return;
    world.story.count(kind);
    if (victims.length > 1) world.story.count("several missing");
    this.#lift();
    const ends = victims.map((victim, index) => {
      const its = index > 0 ? this.#mixtures.pick(this.#plan.lasting) : kind;
      if (its !== kind) world.story.count("several kinds of missing");
      world.story.tell(victim.id, its);
      return (LASTING_FAULTS[its] as (typeof LASTING_FAULTS)[string])(victim, stage);
    });
    this.#lifted = () => {
      for (const end of ends) end();
    };
    this.#victims = victims;
    if (this.#plan.restarts && this.#restarts.chance(RESTARTED)) this.#restartBeside(victims);
    await this.#finish();
    if (this.#restarts.chance(LONG_LASTING)) await this.#lookLonger(kind);
  }

  /** Whoever cannot be a member for long is not let in and left out again and again. */
  async #lookLonger(kind: string): Promise<void> {
    const { world, ledger } = this.#cluster;
    await this.#run(world.now + LONG_LASTING_MS);
    const before = ledger.facts.newestChosen;
    await this.#run(world.now + LONG_LASTING_MS);
    const views = ledger.facts.newestChosen - before;
    if (views > MOST_VIEWS_BESIDE) this.#stuck(`${views} views come while one node ${kind}: ${this.#cluster.views()}`);
  }

  /** The first of these without whom, together, the others can go on; at most so many. */
  #missable(candidates: readonly SimNode[], most: number): readonly SimNode[] {
    const found: SimNode[] = [];
    for (const node of candidates)
      if (found.length < most && node.up && this.#cluster.canDoWithout([...found, node])) found.push(node);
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
    const wanted = random.chance(ALL_RESTARTED) ? nodes : [other];
    this.#restart = world.after(random.between(0, this.#plan.options.suspectMs), () => {
      const restarted = wanted.filter(({ up, keptUp, host }) => up && keptUp && host.life?.paused !== true);
      const lives = restarted.map(({ host }) => host.life);
      this.#isBack = () => restarted.every(({ up, host }, at) => up && host.life !== lives[at]);
      if (restarted.length > 0) world.story.count(wanted === nodes ? "all restarted beside" : "restarted beside");
      const inGoodOrder = wanted !== nodes && random.chance(IN_GOOD_ORDER);
      for (const node of restarted) {
        if (inGoodOrder) node.stop();
        else {
          node.die("kill");
          world.after(RESTART_MS, () => node.start());
        }
      }
    });
  }

  #makeCopier(): Copier {
    const { network, nodes, ledger } = this.#cluster;
    return new Copier({
      network,
      urls: nodes.map(({ url }) => url),
      committedThrough: () => ledger.facts.committedThrough,
      taken: (copy, askedThrough) => {
        const state = ledger.copied(copy, askedThrough);
        if (state !== undefined) this.#copies.push({ copy, state });
      },
      unexpected: (error) => this.#cluster.violated(8, `a request for a backup gets ${String(error)}`),
    });
  }

  #makeRegistrar(): Registrar {
    const { network, nodes, ledger, stage } = this.#cluster;
    return new Registrar({
      network,
      nodes,
      mayRemove: () => nodes.every(({ isRotten }) => !isRotten),
      view: () => ledger.facts.chosen.get(ledger.facts.newestChosen),
      added: this.#plan.isLastAdded ? nodes.at(-1)?.id : undefined,
      asks: () => {
        stage.removesUntil = Number.POSITIVE_INFINITY;
      },
      unexpected: (error) =>
        this.#cluster.violated(3, `an operator who changes the membership is given ${String(error)}`),
    });
  }

  /** Whoever asks has a copy now. */
  async #lastCopy(): Promise<void> {
    if (this.#copier === undefined || this.#isBroken) return;
    if (!(await this.#until(FINISH_MS, this.#copier.insist()))) this.#stuck("nobody gets a copy of the state");
    this.#copier.end();
  }

  #lift(): void {
    this.#lifted?.();
    this.#lifted = undefined;
    this.#restart?.cancel();
  }

  /** Every client ends what it has to do, and has an answer to a call that it makes now. */
  async #finish(): Promise<void> {
    const cluster = this.#cluster;
    if (this.#isBroken) return;
    const isAnswered = cluster.probe();
    const { startMs, load, locking, leading } = this.#plan;
    const isOver = (): boolean => isAnswered() && cluster.isIdle && cluster.world.now > startMs;
    const finishMs =
      this.#slowness *
      (FINISH_MS + FINISH_MS_PER_CALL * load.calls + FINISH_MS_PER_ROUND * (locking.rounds + leading.rounds));
    if (!(await this.#ended(finishMs, isOver))) this.#stuck(`${cluster.workload.open()}: ${cluster.views()}`);
  }

  /** Whether it is so in time, or later in a workload that goes on until then. */
  async #ended(ms: number, isSo: () => boolean): Promise<boolean> {
    const { workload, world } = this.#cluster;
    while (!(await this.#until(ms, isSo))) if (world.now - (workload.wentOnAt ?? 0) >= ms) return false;
    return true;
  }

  #sizes(): Sizes {
    const { world, ledger, network, nodes } = this.#cluster;
    const sizes: Record<string, number> = {
      planned: world.planned,
      timers: nodes.reduce((sum, { host }) => sum + (host.life?.timers ?? 0), 0),
      connections: network.connections().length,
      committed: ledger.facts.committedThrough,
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
  async #until(ms: number, isSo: () => boolean): Promise<boolean> {
    const { world } = this.#cluster;
    const end = world.now + ms;
    while (world.now < end && !this.#isBroken) {
      if (isSo()) return true;
      await this.#run(Math.min(end, world.now + LEAST_STEP_MS));
    }
    return this.#isBroken || isSo();
  }

  async #run(until: number): Promise<void> {
    if (!this.#isBroken) await this.#cluster.world.run(until);
  }
}
