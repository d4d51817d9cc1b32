/**
 * One client of the simulated cluster: a host that runs the real client code across restarts.
 * @module
 */
import type { ClientCore } from "../../../kernel/client/contract.ts";
import type { Transport } from "../../../kernel/protocol/transport.ts";
import type { Network } from "./network.ts";
import { Host, type HostOptions, type SimProcess } from "./process.ts";

export interface ClientSetup {
  readonly network: Network;
  /** Makes the real client. */
  readonly connect: (transport: Transport, proc: SimProcess) => ClientCore;
  /** Starts the workload in each new process. */
  readonly work: (client: SimClient, core: ClientCore, proc: SimProcess) => void;
  readonly died: (client: SimClient) => void;
}

export class SimClient {
  readonly number: number;
  readonly host: Host;
  readonly #setup: ClientSetup;

  constructor(number: number, setup: ClientSetup, options: HostOptions) {
    this.number = number;
    this.#setup = setup;
    this.host = new Host(setup.network.world, `client${number}`, { ...options, promises: true });
  }

  get up(): boolean {
    return this.host.proc !== undefined;
  }

  start(): void {
    if (this.up) return;
    this.host.start((proc) => {
      proc.onEnd(() => this.#setup.died(this));
      const core = this.#setup.connect(this.#setup.network.transport(proc), proc);
      this.#setup.work(this, core, proc);
    });
  }

  die(): void {
    if (!this.up) return;
    this.host.world.trace.log(this.host.name, "is killed");
    this.host.die("kill");
  }
}

/** A sleep on the process's own clock. It never resolves if the process dies first. */
export function sleeper(proc: SimProcess): (ms: number) => Promise<void> {
  return (ms) => new Promise((wake) => proc.setTimer(ms, wake));
}
