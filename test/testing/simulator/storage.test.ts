// The log storage keeps the contract on the simulator's disk, whatever the order and time in which that disk does
// things.

import type { Disk } from "../../../src/kernel/storage/disk.ts";
import { logStorage } from "../../../src/kernel/storage/log-storage.ts";
import { FAST_DISK, SimDisk, SLOW_DISK } from "../../../src/testing/simulator/world/disk.ts";
import { Host, type SimProcess } from "../../../src/testing/simulator/world/process.ts";
import { World } from "../../../src/testing/simulator/world/world.ts";
import { testStorage } from "../../kernel/storage/conformance.ts";

/** A world in which time passes whenever a caller waits for the disk. */
class Bench {
  readonly #world: World;
  readonly #proc: SimProcess;
  readonly #disk: SimDisk;
  #isRunning = false;

  constructor(seed: number) {
    this.#world = new World(seed);
    const host = new Host(this.#world, "a", { promises: true });
    this.#disk = new SimDisk(host);
    this.#disk.latency = seed % 2 === 0 ? FAST_DISK : SLOW_DISK;
    this.#proc = host.start(() => {});
  }

  start(): ReturnType<typeof logStorage> {
    return logStorage({
      disk: this.#watched(this.#disk.for(this.#proc)),
      randomId: () => this.#proc.randomId(),
      defer: (callback) => {
        this.#world.after(0, () => this.#proc.enter(callback));
        this.#goOn();
      },
      segmentBytes: 500,
    });
  }

  /** The disk, with time going on after each call. */
  #watched(disk: Disk): Disk {
    return new Proxy(disk, {
      get: (target, key) => {
        const value: unknown = Reflect.get(target, key);
        if (typeof value !== "function") return value;
        return (...args: unknown[]) => {
          this.#goOn();
          return value.apply(
            target,
            args.map((one) => this.#watchedFile(one)),
          );
        };
      },
    });
  }

  /** A callback that is given a file is given a watched one. */
  #watchedFile(argument: unknown): unknown {
    if (typeof argument !== "function") return argument;
    return (error: unknown, value: unknown) => {
      const isFile = typeof value === "object" && value !== null && "append" in value;
      argument(error, isFile ? this.#watched(value as never) : value);
    };
  }

  #goOn(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    queueMicrotask(async () => {
      while (this.#world.scheduled > 0) await this.#world.run(this.#world.now + 1000);
      this.#isRunning = false;
    });
  }
}

let seed = 0;

testStorage({
  name: "log on the simulator's disk",
  make: () => {
    const bench = new Bench(++seed);
    return () => bench.start();
  },
  runs: 100,
});
