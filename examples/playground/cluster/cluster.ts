/**
 * Five replicas and three clients on one network, with the histories that their records and messages fill.
 * @module
 */
import { RequestTraces } from "../explain/requests.ts";
import { RevocationTrace } from "../explain/revocation.ts";
import type { ClusterAction } from "../protocol.ts";
import { Client, Ledger } from "./clients.ts";
import { Network } from "./network.ts";
import { Node, type NodeWatcher } from "./node.ts";
import { CLIENTS, MAJORITY, NODES } from "./settings.ts";
import { ViewHistory } from "./views.ts";

export class Cluster {
  readonly views: ViewHistory = new ViewHistory();
  readonly requests: RequestTraces = new RequestTraces();
  readonly revocation: RevocationTrace = new RevocationTrace(this.requests);
  readonly ledger: Ledger = new Ledger();
  readonly network: Network;
  readonly nodes: readonly Node[];
  readonly clients: readonly Client[];
  /** `pauseHolder` came between two holders, and so applies to the next. */
  pausesNextHolder = false;

  /** `working` names the clients that want the lock from the start. */
  constructor(working: readonly string[] = CLIENTS) {
    const { views, requests, revocation } = this;
    this.network = new Network({
      sent: (message, from, to) => {
        if (message.type === "level") this.node(from).admitting = to;
        for (const history of [views, requests, revocation]) history.sent(message, from);
      },
      arrived: (message, from, to) => {
        for (const history of [views, requests, revocation]) history.arrived(message, from, to);
      },
    });
    const watcher: NodeWatcher = {
      stored: (record, node) => {
        for (const history of [views, requests, revocation]) history.stored(record, node);
      },
      adopts: (node) => views.adopts(node),
    };
    const granted = (): void => void (this.pausesNextHolder && this.#pauseHolder());
    this.nodes = NODES.map((id) => new Node(id, this.network, watcher));
    this.clients = CLIENTS.map((name) => new Client(name, this.network, this.ledger, granted));
    for (const node of this.nodes) node.start();
    for (const name of working) this.client(name).start();
  }

  node(id: string): Node {
    return this.nodes[NODES.indexOf(id)]!;
  }

  client(name: string): Client {
    return this.clients[CLIENTS.indexOf(name)]!;
  }

  /** The running nodes that a node reaches, itself included. Empty for a node that does not run. */
  groupOf(id: string): string[] {
    const running = NODES.filter((one) => this.node(one).condition === "running");
    return running.includes(id) ? running.filter((one) => one === id || this.network.canReach(id, one)) : [];
  }

  get largestGroup(): string[] {
    return NODES.map((id) => this.groupOf(id)).sort((one, other) => other.length - one.length)[0]!;
  }

  isWithMajority(id: string): boolean {
    return this.groupOf(id).length >= MAJORITY;
  }

  /** The token of the latest grant that has reached a client. */
  get highestToken(): number {
    return Math.max(...this.clients.map(({ lastToken }) => lastToken));
  }

  /** Acts at once. */
  perform(action: ClusterAction): void {
    const { network } = this;
    switch (action.type) {
      case "kill":
        return this.node(action.id).kill();
      case "restart":
        return this.node(action.id).start();
      case "pause":
      case "resume":
        return (NODES.includes(action.id) ? this.node(action.id) : this.client(action.id))[action.type]();
      case "start":
        this.revocation.followNext();
        return this.client(action.id).start();
      case "stop":
        return this.client(action.id).stop();
      case "cutOff":
        return void network.cutOff.add(action.id);
      case "reconnect":
        return void network.cutOff.delete(action.id);
      case "move":
        return network.partition(network.farSide.symmetricDifference(new Set([action.id])));
      case "partition":
        return network.partition(new Set(action.farSide));
      case "pauseHolder":
        return this.#pauseHolder();
    }
  }

  /** Asks each node for its status. */
  async refresh(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.refresh()));
  }

  close(): void {
    for (const one of [...this.nodes, ...this.clients]) one.kill();
  }

  #pauseHolder(): void {
    const holder = this.clients.find(({ token }) => token === this.highestToken);
    holder?.pause();
    this.pausesNextHolder = holder === undefined;
  }
}
