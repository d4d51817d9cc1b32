// The built-in machines without a cluster, and seeded inputs for them.

import * as assert from "uvu/assert";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../src/kernel/protocol/calls.ts";
import { versionOf } from "../../src/kernel/protocol/machine-versions.ts";
import { withSystem } from "../../src/services/assembly/machines.ts";
import { COMMIT_LEVELS } from "../../src/services/commit/levels.ts";
import { JobMemory } from "../../src/services/jobs/admission/job-memory.ts";

/**
 * Short inputs cost most in rows and indexes, and long ones in copies and decoded values. `mixed` chooses each time.
 */
export const SHAPES = ["short", "long", "mixed"] as const;

const SYSTEM_CALL_VERSIONS = { "~system.commit": COMMIT_LEVELS.commit, "~system.call": COMMIT_LEVELS.jobCalls };

export class Driver {
  readonly machine = replicated(withSystem(builtInMachines));
  session = "1.1";
  now = 0;
  sentBytes = 0;
  #seqno = 0;
  #unique = 0;
  #queue: string | undefined;
  #seed: number;
  readonly #shape: string;

  constructor(shape = "short", seed = 1) {
    this.#shape = shape;
    this.#seed = seed;
  }

  /** The size of something that may have `min` to `max` units. */
  size(min: number, max: number) {
    if (this.#shape !== "mixed") return this.#shape === "short" ? min : max;
    this.#seed = (Math.imul(this.#seed, 1664525) + 1013904223) >>> 0;
    return Math.round(min + (max - min) * (this.#seed / 2 ** 32) ** 4);
  }

  number() {
    return ++this.#unique;
  }

  /** A new name. A few wide characters double the memory of a long one, and hardly change its encoding. */
  text(max: number) {
    const [name, length] = [this.number().toString(36), this.size(1, max)];
    return length < 8 ? name : "".padEnd(length, `${name}\u20ac`.padEnd(1024, "-"));
  }

  /** A value whose encoding has up to `max` bytes. Decoded, it takes some fifty times as much. */
  value(max: number) {
    const length = this.size(0, max - 8);
    return length === 0 ? 1 : new Array(length).fill({});
  }

  /** The queue that all rounds share. */
  get queue() {
    this.#queue ??= this.text(256);
    return this.#queue;
  }

  newSession() {
    this.session = `1.${this.number()}`;
    return this.session;
  }

  encode(call: string, input: unknown) {
    const [machine, name] = call.split(".");
    const version = SYSTEM_CALL_VERSIONS[call] ?? versionOf(this.machine.versions, machine);
    return encodeCall(machine, name, input, version);
  }

  call(call: string, input: unknown) {
    return this.apply(this.encode(call, input));
  }

  apply(body: Uint8Array) {
    this.sentBytes += body.length;
    const reply = decodeReply(this.machine.apply(body, this.session, this.#context()).reply);
    if (reply.type !== "ok") assert.unreachable(`the input is not legal: ${reply.code} ${reply.text}`);
    return reply.value;
  }

  tick(keepBytes?: number) {
    this.machine.tick(
      this.#context(),
      keepBytes === undefined ? { kind: "due" } : { kind: "quota", body: { keepBytes } },
    );
  }

  /** What counts towards the quota, and that with what can be dropped. */
  account() {
    const { bytes } = this.machine.memory.counted();
    const { droppableBytes } = new JobMemory(this.machine.memory).figures();
    const live = [...this.machine.memory.measure()].reduce((sum, step) => sum + step.bytes, bytes);
    return { live, all: live + droppableBytes };
  }

  #context() {
    return { now: this.now, viewstamp: { vid: 1, seqno: ++this.#seqno }, calendarOffset: 1.8e12 };
  }
}
