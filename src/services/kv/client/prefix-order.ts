/**
 * Keeps a client's later writes from passing between the batches of a prefix delete, which would delete them. They wait
 * here in the order of their calls, and so do the writes that share a key with them.
 *
 * Most deletes have one batch, so such a wait lasts one round trip. Other commands then line up too. They go on as soon
 * as a delete turns out to be long, except those about jobs: a handler must find what was written before its job.
 * @module
 */
import { offAbort, onAbort } from "../../../kernel/client/aborts.ts";
import { asOneWrite } from "../../../kernel/client/accepting.ts";
import type { CallOptions, ClientCore, CommandOptions } from "../../../kernel/client/contract.ts";
import { expiredError } from "../../../kernel/client/errors.ts";
import { HeldWrites } from "../../../kernel/client/held-writes.ts";
import { decodeCall, encodeCall } from "../../../kernel/protocol/calls.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import { tracing } from "../../common/tracing.ts";
import { type Touched, touchedBy, type Write } from "./touched.ts";

const MAX_WAITING_WRITES = 100_000;
const MAX_WAITING_BYTES = 64 * 1024 * 1024;

/** Marks the options of a write that has waited here. */
const RELEASED: unique symbol = Symbol("released");
/** The key of a batch's `Deletion` in its options. */
const DELETION: unique symbol = Symbol("deletion");

/** The batches of one `deletePrefix` or `forgetFences`. */
interface Deletion {
  /** Set once the first batch has been sent. */
  sweep?: Sweep;
}

type Marked = CommandOptions & { readonly [RELEASED]?: true; readonly [DELETION]?: Deletion };

interface Sweep {
  readonly command: string;
  readonly prefix: string;
  readonly end: () => void;
}

interface Waiting {
  readonly command: string;
  readonly touched: Touched;
  readonly isAboutJobs: boolean;
  readonly bytes: number;
  /** As for a command that waits in the session; see `Holds`. */
  readonly mayOutliveSession: (() => boolean) | undefined;
  readonly send: () => void;
  readonly reject: (error: unknown) => void;
  readonly unwatch: () => void;
}

const orders: WeakMap<ClientCore, PrefixOrder> = /* @__PURE__ */ new WeakMap();

export function prefixOrderOf(core: ClientCore): PrefixOrder {
  return orders.getOrInsertComputed(core, () => new PrefixOrder(core));
}

/** Whether a command has its place in the order already, so that nothing may hold it back. */
export function hasPlace(options: Marked): boolean {
  return RELEASED in options || options[DELETION]?.sweep !== undefined;
}

/** Later writes under the prefix wait until `run` has ended. It must pass the options of each batch through `mark`. */
export async function asOneDeletion<Result>(
  core: ClientCore,
  run: (mark: (options: CallOptions | undefined) => CallOptions) => Promise<Result>,
): Promise<Result> {
  const { held } = prefixOrderOf(core);
  const deletion: Deletion = {};
  // Options that are no object are left for the first batch to refuse.
  const mark = (options: CallOptions = {}): Marked =>
    typeof options !== "object" || options === null || Array.isArray(options)
      ? options
      : { ...options, [DELETION]: deletion };
  try {
    return await held.add("slow", run(mark));
  } finally {
    deletion.sweep?.end();
  }
}

export class PrefixOrder {
  readonly held: HeldWrites;
  readonly #core: ClientCore;
  /** The deletions under way. */
  readonly #sweeps: Set<Sweep> = new Set();
  /** Those of them that have needed a second batch. */
  readonly #longSweeps: Set<Sweep> = new Set();
  readonly #waiting: Set<Waiting> = new Set();
  /** How many waiting writes touch each key and each prefix. */
  readonly #counts: Readonly<Record<Touched["kind"], Map<string, number>>> = { key: new Map(), prefix: new Map() };
  #waitingBytes = 0;
  /** The commands that have waited here, and have no reply yet. */
  #inFlight = 0;

  constructor(core: ClientCore) {
    this.#core = core;
    this.held = core.writes?.held ?? new HeldWrites();
    if (core.writes !== undefined) core.writes.held = this.held;
    core.defer ??= (machine, command, input, options) => this.defer({ machine, command, input }, options);
    core.onSession((change) => {
      if (change.type !== "lost") return;
      const ended = [...this.#waiting].filter(({ mayOutliveSession }) => mayOutliveSession?.() !== true);
      for (const one of ended) this.#remove(one).reject(expiredError(change.id, change.reason, false, core));
      this.#drain();
    });
  }

  /** The reply of a write that has to wait, or `undefined` if the caller is to send it now. */
  defer(write: Write, options: Marked): Promise<unknown> | undefined {
    const sweep = options[DELETION]?.sweep;
    if (sweep !== undefined && !(RELEASED in options)) this.#noteLong(sweep);
    if (hasPlace(options)) return undefined;
    if (this.mustWait(write))
      return asOneWrite(this.#core.writes, options, (given) => this.held.add("displaced", this.#enqueue(write, given)));
    this.#noteSweep(write, options);
    return undefined;
  }

  mustWait(write: Write): boolean {
    if (this.#sweeps.size + this.#waiting.size === 0) return false;
    const touched = touchedBy(write);
    // If deletes lined up too, a series of deletes and puts would take a round trip for each pair.
    const linesUp = this.#waiting.size > 0 && this.#longSweeps.size === 0 && touched.kind === "key";
    return linesUp || this.#conflicts(write.command, touched) || (this.#waiting.size > 0 && this.#isAboutJobs(write));
  }

  /** A worker's own commands do not count: they keep its running jobs alive. */
  #isAboutJobs({ machine, command, input }: Write): boolean {
    if (machine === SYSTEM_MACHINE) return Object(input).jobs?.length > 0 || Object(input).outcome !== undefined;
    if (machine !== "viewstampJobs") return false;
    return this.#core.services?.find(({ name }) => name === machine)?.isOwnCommand?.(command) === false;
  }

  #conflicts(command: string, touched: Touched): boolean {
    const { key: keys, prefix: prefixes } = this.#counts;
    return (
      this.#isSwept(command, touched) ||
      prefixes.keys().some((prefix) => overlaps(touched, prefix)) ||
      touched.names.some((name) =>
        touched.kind === "key" ? keys.has(name) : keys.keys().some((key) => key.startsWith(name)),
      )
    );
  }

  /** Two deletions of one kind leave the same keys in any order, so they run side by side. */
  #isSwept(command: string, touched: Touched): boolean {
    for (const sweep of this.#sweeps) if (sweep.command !== command && overlaps(touched, sweep.prefix)) return true;
    return false;
  }

  #noteSweep({ command, input }: Write, { [DELETION]: deletion }: Marked): void {
    if (deletion === undefined) return;
    const end = (): void => {
      this.#sweeps.delete(sweep);
      this.#longSweeps.delete(sweep);
      this.#drain();
    };
    const sweep: Sweep = { command, prefix: input as string, end };
    deletion.sweep = sweep;
    this.#sweeps.add(sweep);
  }

  /** Sends the commands that have only lined up. */
  #noteLong(sweep: Sweep): void {
    if (this.#longSweeps.has(sweep)) return;
    this.#longSweeps.add(sweep);
    void this.#core.session;
    const all = [...this.#waiting];
    for (const waiting of all) this.#count(waiting, -1);
    let hasAnyStayed = false;
    for (const waiting of all) {
      const { command, touched, isAboutJobs } = waiting;
      const stays: boolean =
        (isAboutJobs && hasAnyStayed) ||
        this.#conflicts(command, touched) ||
        (touched.names.length > 0 && this.#core.isCrowded === true);
      hasAnyStayed ||= stays;
      this.#count(waiting, 1);
      if (!stays) this.#remove(waiting).send();
    }
  }

  #enqueue(write: Write, options: Marked): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const core = this.#core;
      const { environment } = core;
      const { machine, command } = write;
      const { signal, timeoutMs = core.timeoutMs ?? Infinity } = options;
      signal?.throwIfAborted();
      if (this.#waiting.size >= MAX_WAITING_WRITES || this.#waitingBytes >= MAX_WAITING_BYTES) {
        const message = `${this.#waiting.size} writes with ${this.#waitingBytes} bytes wait for a prefix delete; await it, or some of them`;
        throw new ViewstampError("Overloaded", message);
      }
      // The caller may change the input and the options meanwhile.
      const body = encodeCall(machine, command, write.input).slice();
      const released: Marked = { ...options, [RELEASED]: true };
      const deadline = environment.now() + timeoutMs;
      const inTrace = tracing.tracer?.capture();
      const execute = (): void => {
        const { input } = decodeCall(body);
        const leftMs = Math.max(1, Math.ceil(deadline - environment.now()));
        this.#noteSweep({ machine, command, input }, released);
        this.#inFlight++;
        const reply = core.execute(machine, command, input, { ...released, timeoutMs: leftMs });
        void reply.then(resolve, reject).then(() => {
          this.#inFlight--;
          this.#drain();
        });
      };
      const giveUp = (error: unknown): void => {
        this.#remove(waiting).reject(error);
        this.#drain();
      };
      const abort = (): void => giveUp(signal?.reason);
      const expire = (): void =>
        giveUp(
          new ViewstampError("Timeout", "the call timed out behind a prefix delete, and was not sent", {
            cause: core.trouble,
          }),
        );
      const timer = timeoutMs === Infinity ? undefined : environment.setTimer(timeoutMs, expire);
      if (signal !== undefined) onAbort(signal, abort);
      const waiting: Waiting = {
        command,
        touched: touchedBy(write),
        isAboutJobs: this.#isAboutJobs(write),
        bytes: body.length,
        mayOutliveSession: core.holds?.whileNone(),
        send: inTrace === undefined ? execute : () => inTrace(execute),
        reject,
        unwatch: () => {
          timer?.cancel();
          if (signal !== undefined) offAbort(signal, abort);
        },
      };
      this.#waiting.add(waiting);
      this.#count(waiting, 1);
    });
  }

  #drain(): void {
    for (const waiting of this.#waiting) {
      // A session that has run out ends here, and takes the writes that relied on it along.
      void this.#core.session;
      if (!this.#waiting.has(waiting)) continue;
      if (this.#isSwept(waiting.command, waiting.touched)) return;
      // A long delete gathers more writes than the client could send at once.
      if (this.#inFlight > 0 && this.#core.isCrowded) return;
      this.#remove(waiting).send();
    }
  }

  #remove(waiting: Waiting): Waiting {
    this.#waiting.delete(waiting);
    this.#count(waiting, -1);
    waiting.unwatch();
    return waiting;
  }

  #count({ touched: { kind, names }, bytes }: Waiting, change: 1 | -1): void {
    const counts = this.#counts[kind];
    this.#waitingBytes += change * bytes;
    for (const name of names) {
      const count = (counts.get(name) ?? 0) + change;
      if (count > 0) counts.set(name, count);
      else counts.delete(name);
    }
  }
}

function overlaps({ kind, names }: Touched, prefix: string): boolean {
  return names.some((name) => name.startsWith(prefix) || (kind === "prefix" && prefix.startsWith(name)));
}
