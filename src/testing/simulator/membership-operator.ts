/**
 * An operator that removes nodes during the fault phase, and lets all of them return afterwards.
 * @module
 */
import { changeMembership } from "../../kernel/client/admin/admin.ts";
import type { Change } from "../../kernel/protocol/client-messages.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { NodeId, View } from "../../kernel/protocol/view.ts";
import type { Network } from "./world/network.ts";
import { Host } from "./world/process.ts";
import type { Random } from "./world/random.ts";

export interface MembershipOperatorSetup {
  readonly network: Network;
  readonly nodes: readonly { readonly id: NodeId; readonly url: string }[];
  /** The newest decided view. */
  readonly view: () => View | undefined;
  /** A node that the others do not know until it is added. */
  readonly added: NodeId | undefined;
  /** False while some node has corruption that it has not detected yet, because a removal could then lose data. */
  readonly mayRemove: () => boolean;
  /** Called when a removal is requested. It may be decided at any later time. */
  readonly asks: () => void;
  /** Called with an error that an operator should never get. */
  readonly unexpected: (error: unknown) => void;
}

const RETRY_MS = 200;

/** The errors that a membership change may get under faults. */
const EXPECTED: readonly string[] = ["ChangeRefused", "NoQuorum", "Timeout", "Busy"];

export class MembershipOperator {
  readonly #setup: MembershipOperatorSetup;
  readonly #host: Host;
  readonly #random: Random;
  #isHealed = false;
  #isOver = false;

  constructor(setup: MembershipOperatorSetup) {
    this.#setup = setup;
    const { world } = setup.network;
    this.#host = new Host(world, "registrar", { promises: true });
    this.#random = world.random.fork("changes");
  }

  /** Schedules `changes` requests at random times of the fault phase. */
  begin(changes: number, startMs: number, faultPhaseMs: number): void {
    const { world } = this.#setup.network;
    for (let change = 0; change < changes; change++)
      world.after(this.#random.between(startMs, faultPhaseMs), () => {
        if (this.#host.proc === undefined && !this.#isHealed) this.#changeSomething();
      });
  }

  /** Stops removing nodes, and readmits every removed node, including any whose removal is decided late. */
  onHealed(): void {
    this.#isHealed = true;
    this.#host.die("kill");
    const poll = (): void => {
      const [id] = this.#barred;
      if (id !== undefined) this.#ask("lift", id, poll);
      else if (this.#unknown !== undefined) this.#ask("add", this.#unknown, poll);
      else if (!this.#isOver) this.#setup.network.world.after(RETRY_MS, poll);
    };
    poll();
  }

  end(): void {
    this.#isOver = true;
    this.#host.die("kill");
  }

  get #barred(): readonly NodeId[] {
    return this.#setup.view()?.barred ?? [];
  }

  /** The node that still has to be added. */
  get #unknown(): NodeId | undefined {
    const { added, view } = this.#setup;
    const { acceptors = [], invited = [] } = view() ?? {};
    const isKnown = added === undefined || [...acceptors, ...invited].some(({ id }) => id === added);
    return isKnown ? undefined : added;
  }

  #changeSomething(): void {
    const { nodes, mayRemove } = this.#setup;
    const { id } = this.#random.pick(nodes);
    if (this.#unknown === id) return this.#ask("add", id, () => {});
    const action = this.#barred.includes(id) ? this.#random.pick(["lift", "lift", "add"] as const) : "remove";
    if (action !== "remove" || mayRemove()) this.#ask(action, id, () => {});
  }

  #ask(action: Change["action"], id: NodeId, done: () => void): void {
    const { network, nodes, asks, unexpected } = this.#setup;
    const { trace } = network.world;
    if (action === "remove") asks();
    trace.log("registrar", `asks to ${action} ${id}`);
    this.#host.start((proc) => {
      const cluster = nodes.map(({ url }) => url);
      const url = nodes.find((node) => node.id === id)?.url ?? "";
      const timeoutMs = this.#random.pick([500, 5000]);
      const change = { cluster, environment: proc, transport: network.transport(proc), action, id, timeoutMs };
      const end = (): void => {
        this.#host.die("kill");
        network.world.after(RETRY_MS, done);
      };
      changeMembership(action === "add" ? { ...change, url } : change).then(
        (vid) => {
          trace.count(`${action} decided`);
          trace.log("registrar", `has ${id} changed (${action}) in view ${vid}`);
          end();
        },
        (error: unknown) => {
          trace.count("change refused");
          trace.log("registrar", `cannot ${action} ${id}: ${String(error)}`);
          if (!(error instanceof ViewstampError && EXPECTED.includes(error.code))) unexpected(error);
          end();
        },
      );
    });
  }
}
