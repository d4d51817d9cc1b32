/**
 * One caller's exchange with the cluster for `singleFlight`: look for a result, join the flight, run or wait, leave.
 * @module
 */

import { offAbort, onAbort, sleep, unlessAborted } from "../../../kernel/client/aborts.ts";
import { checkedController, peekAborted } from "../../../kernel/client/checked-signal.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { unordered } from "../../../kernel/client/order.ts";
import { isTransient } from "../../../kernel/client/retry.ts";
import { encodeValue } from "../../../kernel/protocol/codec/values.ts";
import { hasCode, MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { backoffMs } from "../../../kernel/util/backoff.ts";
import { closedError, lossOf, quoted } from "../client/errors.ts";
import type { Closing, Work } from "../client/shutdown.ts";
import {
  type FlightNotice,
  type FlightStatus,
  MAX_FAILURE_LENGTH,
  MAX_RESULT_BYTES,
} from "../machine/flight-messages.ts";

/** What the function of `singleFlight` receives. */
export interface FlightRun {
  /** Aborts with `LockLost` when the result can no longer be stored, and before another caller can run. */
  readonly signal: AbortSignal;
  /** A fencing token that is greater than that of every earlier run of the key. */
  readonly token: bigint;
}

export interface FlightSpec {
  readonly name: string;
  readonly ttlMs: number;
  readonly retry: boolean;
  readonly maxHoldMs: number | undefined;
  readonly run: (run: FlightRun) => unknown;
}

/** `failure` describes the error to other callers. It is present only if this caller's function has run. */
export type FlightOutcome = { readonly value: Uint8Array } | { readonly error: unknown; readonly failure?: string };

type SettleEarly = (outcome: FlightOutcome) => void;

/** A caller's membership of a flight, which lasts no longer than one session. */
interface Membership {
  readonly request: { readonly name: string; readonly xid: number };
  readonly session: SessionId;
  /** Aborts when the session is lost or the client closes. */
  readonly lost: AbortSignal;
}

/** A run as the drain sees it. */
interface RunWork extends Work {
  runsUnwatched: boolean;
}

export class FlightClient {
  readonly #core: ClientCore;
  readonly #shutdown: Closing;
  readonly #listeners: Map<number, (status: FlightStatus) => void> = new Map();
  #lastXid = 0;

  constructor(core: ClientCore, shutdown: Closing) {
    this.#core = core;
    this.#shutdown = shutdown;
    const stop = core.onNotice("locks", (value) => {
      const notice = value as FlightNotice | undefined;
      if (notice?.type === "flight") this.#listeners.get(notice.xid)?.(notice);
    });
    onAbort(shutdown.ended, stop);
  }

  /** Never rejects. `signal` ends the wait, but not a run. */
  fly(spec: FlightSpec, signal: AbortSignal): Promise<FlightOutcome> {
    return new Promise((resolve) => void this.#fly(spec, signal, resolve).then(resolve));
  }

  /** `settleEarly` ends the call while its run goes on. */
  async #fly(spec: FlightSpec, signal: AbortSignal, settleEarly: SettleEarly): Promise<FlightOutcome> {
    const { name, retry } = spec;
    try {
      for (let hasJoined = false; ; hasJoined = true) {
        const value = await this.#read({ name }, signal);
        if (value !== undefined) return { value };
        // While this caller had no session, a run may have failed without the caller being notified.
        if (hasJoined && !retry) {
          const text = `the session ended while singleFlight waited for ${quoted(name)}, and retry is false`;
          throw new ViewstampError("SessionExpired", text);
        }
        const outcome = await this.#inSession(spec, signal, settleEarly);
        if (outcome !== undefined) return outcome;
      }
    } catch (error) {
      return { error: explained(error, name) };
    }
  }

  /** Returns `undefined` if the session ends before the caller has run or has a result. */
  async #inSession(
    spec: FlightSpec,
    signal: AbortSignal,
    settleEarly: SettleEarly,
  ): Promise<FlightOutcome | undefined> {
    const { name } = spec;
    const { id: session } = await this.#core.openSession({ signal });
    const lost = new AbortController();
    const lose = (): void => lost.abort(new ViewstampError("SessionExpired", "the session has ended"));
    const stopWatching = this.#core.onSession((change) => change.type === "lost" && change.id === session && lose());
    onAbort(this.#shutdown.closed, lose);
    const member: Membership = { request: { name, xid: ++this.#lastXid }, session, lost: lost.signal };
    let work: RunWork | undefined;
    let outcome: FlightOutcome | undefined;
    try {
      const state = await this.#join(member, spec.retry, signal);
      if (state.status === "failed") throw flightFailed(name, state.failure);
      if (state.status === "done") {
        const value = await this.#read({ name, flight: state.flight }, signal);
        return value && { value };
      }
      signal.throwIfAborted();
      // Reading the session checks its deadline, which matters in a process that has just been paused.
      if (state.status === "running" && this.#core.session?.id === session) {
        const giveUp = (): void => settleEarly(failed(lossOf(name, state.token, "closed")));
        work = { name, runsUnwatched: true, holdsLock: true, giveUp };
        this.#shutdown.drain.add(work);
        this.#core.holds?.begin();
        outcome = await this.#run(member, spec, state.token, work);
      }
      return outcome;
    } catch (error) {
      if (hasCode(error, "SessionExpired")) return undefined;
      throw error;
    } finally {
      stopWatching();
      if (work !== undefined) this.#core.holds?.end();
      offAbort(this.#shutdown.closed, lose);
      this.#listeners.delete(member.request.xid);
      const left = this.#leave(member, outcome !== undefined && "error" in outcome ? outcome.failure : undefined);
      // The process may exit as soon as a drained run has rejected.
      if (outcome !== undefined && this.#shutdown.refusing.aborted) await this.#shutdown.drain.sent(left);
      if (work !== undefined) {
        work.runsUnwatched = false;
        this.#shutdown.drain.remove(work);
      }
    }
  }

  /** Resolves once the caller no longer waits. */
  #join(member: Membership, retry: boolean, signal: AbortSignal): Promise<FlightStatus> {
    const status = new Promise<FlightStatus>((resolve, reject) => {
      this.#listeners.set(member.request.xid, resolve);
      // A refusal of a new caller is final, so this command is not repeated.
      this.#core
        .execute("locks", "joinFlight", { ...member.request, retry }, { session: member.session, signal }, unordered)
        .then((reply) => (reply as FlightStatus).status !== "waiting" && resolve(reply as FlightStatus), reject);
    });
    return unlessAborted(unlessAborted(status, member.lost), signal);
  }

  async #run(member: Membership, spec: FlightSpec, token: bigint, work: RunWork): Promise<FlightOutcome> {
    const { name, ttlMs, maxHoldMs, run } = spec;
    let isRunning = true;
    const held = checkedController(() => {
      if (isRunning && this.#core.session?.id !== member.session) lose();
    });
    /** The run is awaited until this aborts. During a drain, that is later than its own signal. */
    const lost = new AbortController();
    const stop = (): void => held.abort(lossOf(name, token, this.#shutdown.ended.aborted ? "closed" : "session"));
    const lose = (): void => {
      stop();
      lost.abort();
    };
    const expire = (): void => {
      held.abort(lossOf(name, token, "maxHoldMs"));
      lost.abort();
    };
    onAbort(this.#shutdown.ended, stop);
    onAbort(member.lost, lose);
    const timer = maxHoldMs === undefined ? undefined : this.#core.environment.setTimer(maxHoldMs, expire);
    const { drain } = this.#shutdown;
    const given: FlightRun = {
      get signal() {
        work.runsUnwatched = false;
        drain.changed();
        return held.signal;
      },
      token,
    };
    try {
      // No closure here may name `run`, or a signal that the caller keeps would retain it.
      const running = Promise.resolve(run(given));
      const result = await unlessAborted(running, lost.signal);
      // A run that was told to stop may have returned half a result.
      held.signal.throwIfAborted();
      const value = encodeResult(name, result);
      timer?.cancel();
      const isStored = await this.#repeat(member, "finishFlight", { value, ttlMs });
      if (isStored !== true) lose();
      return isStored === true ? { value } : failed(held.signal.reason);
    } catch (error) {
      return failed(peekAborted(held.signal) ? held.signal.reason : error);
    } finally {
      isRunning = false;
      timer?.cancel();
      offAbort(this.#shutdown.ended, stop);
      offAbort(member.lost, lose);
    }
  }

  /** If the command fails permanently, the session is over, and the cluster removes the caller by itself. */
  #leave(member: Membership, failure: string | undefined): Promise<unknown> {
    return this.#repeat(member, "leaveFlight", failure === undefined ? {} : { failure }).catch(() => {});
  }

  /** Repeats a command until it is done or the session ends, which bounds the attempts during an outage. */
  async #repeat({ request, session }: Membership, command: string, input: object): Promise<unknown> {
    for (let attempts = 0; this.#core.session?.id === session && !this.#shutdown.closed.aborted; attempts++) {
      try {
        return await this.#core.execute("locks", command, { ...request, ...input }, { session });
      } catch (error) {
        // The commands are idempotent, and an expired credential may be renewed while the session lasts.
        if (!isTransient(error, { Unauthorized: true })) throw error;
        await sleep(this.#core.environment, backoffMs(10, attempts, { maxMs: 1000 }), this.#shutdown.closed);
      }
    }
    return undefined;
  }

  async #read(lookup: { name: string; flight?: number }, signal: AbortSignal): Promise<Uint8Array | undefined> {
    if (this.#shutdown.ended.aborted) throw closedError();
    return (await this.#core.ask("locks", "flightResult", lookup, { signal })) as Uint8Array | undefined;
  }
}

/** The error of a caller whose runner failed. Without `failure`, the runner's session ended. */
export function flightFailed(key: string, failure: string | undefined, cause?: unknown): ViewstampError {
  const why = failure === undefined ? "lost its session" : `failed with ${JSON.stringify(failure)}`;
  const text = `the caller that ran singleFlight for ${quoted(key)} ${why}, and retry is false`;
  return new ViewstampError("FlightFailed", text, { data: { key, ...(failure !== undefined && { failure }) }, cause });
}

function failed(error: unknown): FlightOutcome {
  const text =
    error instanceof Error ? `${error.name}: ${error.message}` : typeof error === "string" ? error : "an error";
  return { error, failure: text.slice(0, MAX_FAILURE_LENGTH) };
}

function encodeResult(key: string, result: unknown): Uint8Array {
  const value = encodeValue(result);
  if (value.length <= MAX_RESULT_BYTES) return value;
  const text = `the result of singleFlight for ${quoted(key)} has ${value.length} bytes, but the limit is ${MAX_RESULT_BYTES}; store it elsewhere and return a reference`;
  throw new ViewstampError("InvalidInput", text, { data: { key, limit: MAX_RESULT_BYTES } });
}

function explained(error: unknown, key: string): unknown {
  if (!(error instanceof MachineError && error.code === "TooManyFlights")) return error;
  const { scope, limit } = error.data as { readonly scope: "session" | "key" | "cluster"; readonly limit: number };
  const texts = {
    session: `this client already waits for ${limit} singleFlight keys; let some finish first`,
    key: `${limit} clients already wait for the singleFlight key ${quoted(key)}; try again later`,
    cluster: `the cluster already stores its maximum of ${limit} singleFlight keys; wait for some to expire, and use a smaller ttlMs`,
  };
  return new ViewstampError("Overloaded", texts[scope], { cause: error });
}
