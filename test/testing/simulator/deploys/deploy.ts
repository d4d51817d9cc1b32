// Deploys generated edits on a simulated cluster. The law: nothing acknowledged ever changes, and an orderly deploy
// fails no call. With a branch on `ctx.version`, neither does one that kills the nodes in turn.
import { reasonsToWait } from "../../../../src/cli/commands/status.ts";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import { versionOf } from "../../../../src/kernel/protocol/machine-versions.ts";
import { CORE_DEFAULTS } from "../../../../src/kernel/protocol/options.ts";
import { DRIVER_LIMITS } from "../../../../src/kernel/replica/contract.ts";
import { realCoreFactory } from "../../../../src/kernel/replica/core-factory.ts";
import type { Core } from "../../../../src/kernel/rsm/core.ts";
import { reportOf } from "../../../../src/services/app/cluster-report.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { askState } from "../../../../src/testing/simulator/oracle/replay.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import { RULES } from "../../../../src/testing/simulator/oracle/rules.ts";
import { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import type { SimNode } from "../../../../src/testing/simulator/world/node.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { drained } from "../fast-parts.ts";
import { type Build, generateBuilds, machineOf, refusalOf } from "./edits.ts";
import { type Row, Shoppers } from "./shoppers.ts";

/** These rules assume that all nodes compute the same results. */
const EQUAL_RESULTS = [9, 10];
const LAW = 45;
/** A record of the results may be this old, on a backup whose process is killed. */
const LAST_MOMENTS_MS = 3 * CORE_DEFAULTS.heartbeatMs;

export interface Deployed {
  readonly failure: string | undefined;
  /** What has happened in this seed. */
  readonly kinds: ReadonlySet<string>;
  readonly trace: readonly string[];
}

export async function deploy(seed: number, tracing = false): Promise<Deployed> {
  const run = new Run(seed, tracing);
  await run.go();
  const { violation, world } = run.cluster;
  const paths = [...world.trace.counts().keys()].filter((name) => name.startsWith("path "));
  const failure = violation && `seed ${seed} (${[...run.kinds].join(", ")}): ${violation.text}`;
  return { failure, kinds: new Set([...run.kinds, ...paths]), trace: world.trace.lines };
}

class Run {
  readonly cluster: SimCluster;
  readonly kinds: Set<string>;
  readonly #random: Random;
  readonly #style: "orderly" | "kills in turn" | "any order";
  readonly #builds: readonly Build[];
  /** The build, from 1, that all nodes run in the end. */
  readonly #last: number;
  readonly #shoppers: Shoppers;
  /** The old primaries whose last results went unchecked. Each reports a difference when it returns. */
  readonly #mayReport = new Set<string>();
  /** The last primary that has been active, and the processes of its members. */
  #served: { node: SimNode; build: number; at: number; members: unknown[] } | undefined;

  constructor(seed: number, tracing: boolean) {
    const random = new Random(seed).fork("deploy");
    this.#random = random;
    this.#style = random.pick(["orderly", "orderly", "kills in turn", "any order", "any order"] as const);
    const builds = generateBuilds(random, this.#style === "kills in turn" || random.chance(0.25));
    const { edits, branches, dropsTable, nestsField, hasTables } = builds.at(-1);
    const nodes = random.pick([1, 2, 3, 3, 3, 3, 3, 5]);
    this.#builds = builds;
    this.#last = builds.length - Number(dropsTable || nestsField);
    this.kinds = new Set([this.#style, `${nodes} nodes`, branches ? "branch" : "no branch", ...Object.keys(edits)]);
    this.kinds.add(dropsTable ? "dropped table" : hasTables ? "tables" : "plain");
    const machines = builds.map(machineOf);
    const ofClient = [1, this.#last, random.integer(1, this.#last)];
    const options = {
      ...CORE_DEFAULTS,
      minCopies: Math.min(2, nodes),
      keepsMajority: true,
      guardsEdits: true,
      snapshotEveryBytes: random.pick([2000, CORE_DEFAULTS.snapshotEveryBytes]),
    };
    const violated = (text: string) => this.cluster.violated(LAW, text);
    this.#shoppers = new Shoppers(
      (client) => builds[ofClient[client - 1] - 1],
      () => this.cluster.world.now,
      violated,
    );
    this.cluster = new SimCluster(
      seed,
      { nodes, clients: 3, options, iterationMs: random.pick([0, 0.5, 2]), segmentBytes: 1 << 20, drift: 0 },
      {
        machine: (_violated, _node, build) => replicated(withSystem(machines[build - 1])),
        makeCoreFactory: realCoreFactory,
        drained,
        // Without limits the seed chooses tiny slices, which cost many more events.
        ...(random.chance(0.8) && { limits: DRIVER_LIMITS }),
        connect: (transport, environment, cluster) => {
          const client = this.cluster.clients.findIndex(({ host }) => host.proc === environment);
          return startCore({ cluster, transport, environment, machines: [machines[ofClient[client] - 1]] });
        },
        workload: () => this.#shoppers,
        rules: () => [...RULES.filter(({ number }) => !EQUAL_RESULTS.includes(number)), this.#watch],
      },
      tracing,
    );
    for (const node of this.cluster.nodes) {
      node.runsEdits = true;
      node.isMisfit = (text) => {
        if (!refusalOf(builds[node.started - 1])?.test(text)) return false;
        this.kinds.add(nestsField ? "nested field refused" : "renamed table refused");
        node.build = this.#last;
        return true;
      };
    }
  }

  get #watch(): Rule {
    return {
      number: LAW,
      statement: "Nothing acknowledged changes in a deploy.",
      watch: () => ({
        // A reply stands for the row that its command wrote, although no client may have read that yet.
        answered: (_node, { state }, _client, message) => {
          if (message.type !== "reply" || message.body.length === 0) return;
          const reply = decodeReply(message.body);
          if (reply.type !== "ok") return;
          const { id } = Object(reply.value);
          this.#shoppers.saw(id, askState(state, "shop", "row", id));
        },
        activated: ({ id }, _core, view) => {
          const node = this.cluster.node(id);
          const members = view.members.map((member) => this.cluster.node(member.id));
          this.#excuseLastMoments(members);
          const processes = members.map(({ host }) => host.proc);
          this.#served = { node, build: node.started, at: this.cluster.world.now, members: processes };
        },
        answeredAll: ({ id }, core) => {
          if (core.activeVid !== undefined && id === this.#served?.node.id) this.#served.at = this.cluster.world.now;
        },
      }),
    };
  }

  /** The documented exception: all members have died, and the cluster goes on without the old primary. */
  #excuseLastMoments(members: readonly SimNode[]): void {
    const served = this.#served;
    if (served === undefined) return;
    if (members.some((node) => node === served.node || served.members.includes(node.host.proc))) return;
    this.kinds.add("last moments unchecked");
    this.#mayReport.add(served.node.id);
    this.#shoppers.forgetSince(served.at - LAST_MOMENTS_MS);
  }

  async go(): Promise<void> {
    const { nodes, clients } = this.cluster;
    for (const one of [...nodes, ...clients]) one.start();
    await this.#untilHealthy();
    await this.#pause();
    if (this.#style === "any order") await this.#inAnyOrder();
    else for (let build = 2; build <= this.#builds.length; build++) await this.#inTurn(build, true);
    await this.#inTurn(this.#last, false);
    await this.#pause();
    this.#shoppers.isDone = true;
    await this.#until("the calls end", () => this.cluster.isIdle);
    this.cluster.closeClients();
    await this.#until("the nodes converge", () => this.cluster.isConverged);
    if (this.cluster.violation !== undefined) return;
    for (const { core } of nodes) {
      this.#shoppers.check(new Map(askState(core.state, "shop", "rows", undefined) as [string, Row][]));
      if (askState(core.state, "shop", "archived", undefined) !== 1) this.cluster.violated(LAW, "a table is lost");
      const { orders, ...others } = askState(core.state, "shop", "objects", undefined) as { orders: number };
      if (orders > 0 && Object.keys(others).length > 0) this.cluster.violated(LAW, `has ${Object.entries(others)}`);
      if (core.state.hash !== nodes[0].core.state.hash) this.cluster.violated(LAW, "the nodes' results differ");
    }
    if (this.#style === "kills in turn" && this.kinds.has("only old nodes execute") && this.#builds.length === 2)
      this.cluster.violated(LAW, "the nodes differ despite the branch");
    if (this.#shoppers.refusedFields > 0) this.kinds.add("new field by name refused");
    const [failure] = this.#shoppers.failures;
    if (failure !== undefined && this.#style !== "any order") this.cluster.violated(LAW, `a call fails: ${failure}`);
  }

  /** Restarts the nodes in a random order. While an old node is left, one that has the build may be rolled back. */
  async #inTurn(build: number, mayRollBack: boolean): Promise<void> {
    const { nodes } = this.cluster;
    const before = nodes[0].build;
    for (let rollbacks = mayRollBack ? this.#random.pick([0, 0, 1, 3]) : 0; ;) {
      const [done, left] = [nodes.filter((one) => one.build === build), nodes.filter((one) => one.build !== build)];
      if (left.length === 0 || this.cluster.violation !== undefined) return;
      // The others switch while the only old node is away, so that one is not restarted with the old code.
      const rollsBack = done.length > 0 && this.#random.chance(0.5) && rollbacks-- > 0;
      if (rollsBack) this.kinds.add("rollback");
      const node = this.#random.pick(rollsBack ? done : left);
      await this.#end(node, this.#style === "kills in turn" && !this.#builds[node.build - 1].dropsTable);
      await this.#pause();
      node.build = rollsBack ? before : build;
      node.start();
      const isRefused = await this.#isRefused(node);
      if (isRefused) node.start();
      await this.#untilHealthy();
      if (build <= this.#last && rollbacks <= 0 && !rollsBack && "input field" in this.#builds[build - 1].edits)
        this.#shoppers.isFieldDeployed ||= this.#style !== "any order";
      await this.#pause();
      if (isRefused) return;
    }
  }

  /** A table that an earlier build has added is new only to a node whose snapshot is from before that switch. */
  async #isRefused(node: SimNode): Promise<boolean> {
    const build = this.#builds[node.started - 1];
    if (refusalOf(build) === undefined) return false;
    await this.#until(`${node.id} starts or refuses`, () => !node.up || node.core !== undefined);
    if (node.up && (build.nestsField || build.edits["table"] === build.version))
      this.cluster.violated(LAW, `${node.id} starts with a build that does not fit its state`);
    return !node.up;
  }

  /** Afterwards the operator does as the messages say, and starts the code that has served last. */
  async #inAnyOrder(): Promise<void> {
    const { nodes } = this.cluster;
    const random = this.#random;
    for (let steps = random.integer(2, 4 * nodes.length); steps > 0; steps--) {
      const some = random.shuffle(nodes).slice(0, random.pick([1, 1, 1, 2, nodes.length]));
      const isKilled = random.chance(0.6);
      for (const node of some) isKilled ? node.die("kill") : node.stop();
      await this.#pause();
      for (const node of random.shuffle(nodes.filter(({ up }) => !up))) {
        if (random.chance(0.2)) continue;
        node.build = random.chance(0.5) ? this.#builds.length : random.integer(1, this.#builds.length);
        node.start();
        await this.#pause();
      }
    }
    await this.#until("the nodes stop", () => nodes.every(({ up, isStopping }) => !up || !isStopping));
    for (let tries = 0; tries < 10 && !(await this.#holdsWithin(4000, () => this.#isHealthy)); tries++) {
      const { node: last, build } = this.#served;
      const isServing = nodes.some(({ core }) => core?.activeVid !== undefined);
      const oldest = this.#builds.findIndex(({ version }) => version >= this.#running) + 1;
      for (const node of nodes) {
        const wanted = node === last && !isServing && tries > 0 ? build : Math.max(node.build, oldest);
        if (node.up && wanted === node.started) continue;
        if (node.up) this.kinds.add("operator restores a build");
        node.die("kill");
        node.build = wanted;
        node.start();
      }
    }
    await this.#untilHealthy();
  }

  get #running(): number {
    return Math.max(...this.cluster.nodes.map(({ core }) => versionOf(core?.state.machine.versions ?? [], "shop")));
  }

  async #end(node: SimNode, isKilled: boolean): Promise<void> {
    if (isKilled) node.die("kill");
    else node.stop();
    await this.#until(`${node.id} stops`, () => !node.up);
  }

  /** What `status --wait` waits for, except that this operator goes on although a switch is blocked. */
  get #reasonsToWait(): readonly string[] {
    const answers = this.cluster.nodes.map(({ id, url, core }) => {
      let status = (core as unknown as Core | undefined)?.status();
      if (status?.divergence?.repaired && this.#mayReport.has(id)) status = { ...status, divergence: undefined };
      const isBlocked = status?.trouble.startsWith("it cannot upgrade") && this.#builds.at(-1).dropsTable;
      return {
        id,
        url,
        status: isBlocked ? { ...status, trouble: "" } : status,
        trouble: status ? "" : "down",
        reason: "",
      };
    });
    const report = reportOf(answers);
    const reasons = reasonsToWait(report);
    if (reasons.length === 0 && report.notes.some((note) => note.includes("only the nodes with the old code")))
      this.kinds.add("only old nodes execute");
    return reasons;
  }

  get #isHealthy(): boolean {
    return this.#reasonsToWait.length === 0;
  }

  #untilHealthy(): Promise<void> {
    return this.#until("status reports no problem", () => this.#isHealthy);
  }

  async #until(what: string, condition: () => boolean): Promise<void> {
    if (await this.#holdsWithin(60_000, condition)) return;
    this.cluster.violated(LAW, `waited in vain until ${what}: ${this.#reasonsToWait}; ${this.cluster.views()}`);
  }

  async #holdsWithin(ms: number, condition: () => boolean): Promise<boolean> {
    const { world } = this.cluster;
    for (const end = world.now + ms; this.cluster.violation === undefined && !condition();) {
      if (world.now >= end) return false;
      await world.run(world.now + 100);
    }
    return true;
  }

  async #pause(): Promise<void> {
    const { world, violation } = this.cluster;
    if (violation === undefined)
      await world.run(world.now + this.#random.pick([0, 30, 300, 900]) * this.#random.fraction());
  }
}
