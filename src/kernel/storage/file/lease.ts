/**
 * Renews this process's lock on its data directory. The owner rewrites the lock file every half second, so that
 * processes which cannot see the owner know that it is alive. An owner that has missed renewals, because it was paused,
 * checks that it still holds the lock before it writes or answers.
 *
 * The owner first rewrites its file and then checks for a lock file with a higher number. A process that takes over
 * first creates such a file and then checks whether the file was rewritten. So at least one process sees the other.
 * @module
 */

import { readdir, readdirSync, readFile, readFileSync, unlink, writeFile, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Done } from "../../protocol/storage.ts";
import { isGone } from "../errors.ts";
import { isOutOfDescriptors, MAX_RETRIES, RETRY_MS, retrying } from "../exhaustion.ts";
import { callAsync } from "../steps.ts";
import { callBack, type FsCallback, fsCall, isOpenElsewhere, unlessGone } from "./calls.ts";
import { afterPoolTrips, type CallDisk, onEventLoop } from "./inline-calls.ts";
import type { Owner } from "./owner.ts";
import { clearInterval, monotonicClock, setInterval, setTimeout, wallClock } from "./timers.ts";

export interface LockTimes {
  /** How often the lock file is rewritten. */
  readonly beatMs: number;
  /** After this long without a renewal, the owner must renew before it writes or answers. */
  readonly trustMs: number;
  /** If the owner's process cannot be seen, its lock is stale after this long unchanged. Must exceed `trustMs`. */
  readonly watchMs: number;
}

export const LOCK_TIMES: LockTimes = { beatMs: 500, trustMs: 1500, watchMs: 3000 };

/** The content of a lock file. Its length is constant, so a renewal overwrites it in one write. */
export function lockText(owner: Owner, id: string, beat: number): string {
  return JSON.stringify({ ...owner, id, beat: String(beat).padStart(12, "0") });
}

const IN_PLACE = { flag: "r+" };
/** The number of round trips that test the thread pool's speed: twice as many as a renewal makes. */
const PROBE_TRIPS = 16;

interface Renewal {
  readonly waiting: Done[];
  /** The cause, once the renewal is late. `queue` means that the thread pool or the event loop is busy. */
  delay?: "queue" | "disk";
}

export class Lease {
  readonly #path: string;
  readonly #owner: Owner;
  readonly #id: string;
  readonly #times: LockTimes;
  readonly #call: CallDisk;
  readonly #isHigher: (name: string) => boolean;
  readonly #timer: ReturnType<typeof setInterval>;
  #beat = 0;
  #isEnding = false;
  /**
   * When the last successful renewal began. Both clocks are needed, because the monotonic clock stops while the host
   * sleeps.
   */
  #trusted: Moment;
  #renewing: Renewal | undefined;
  #lost: ViewstampError | undefined;
  #onLoss: ((loss: Error) => void) | undefined;
  #onRenewal: (() => void) | undefined;

  constructor(
    path: string,
    owner: Owner,
    id: string,
    began: Moment,
    times: LockTimes,
    call: CallDisk,
    isHigher: (name: string) => boolean,
  ) {
    this.#path = path;
    this.#owner = owner;
    this.#id = id;
    this.#times = times;
    this.#call = call;
    this.#isHigher = isHigher;
    this.#trusted = began;
    this.#timer = setInterval(() => this.#onBeat(), times.beatMs);
    this.#timer.unref();
  }

  get isLost(): boolean {
    return this.#lost !== undefined;
  }

  /** Calls back when the lock is confirmed, usually at once, or with an error if it is lost. */
  confirm(done: Done): void {
    if (this.#lost !== undefined || this.#isTrusted()) done(this.#lost);
    else this.#renew(done);
  }

  /** See `Storage.mayAnswer`. */
  mayAnswer(resume: () => void): boolean {
    if (this.#lost !== undefined || this.#isEnding) return false;
    if (this.#isTrusted()) return true;
    // If this renewal fails, the timer starts the next renewal.
    if (this.#onRenewal === undefined) this.#renew();
    this.#onRenewal = resume;
    return false;
  }

  /** Registers a listener for the loss of the lock, which is called even if no write is pending. */
  onLoss(listener: (loss: Error) => void): void {
    this.#onLoss = listener;
    if (this.#lost !== undefined) listener(this.#lost);
  }

  /** Releases the lock. It waits for a renewal in progress, which could otherwise overwrite the next owner's file. */
  end(done: Done): void {
    this.#isEnding = true;
    clearInterval(this.#timer);
    if (this.#renewing !== undefined) this.#renewing.waiting.push(() => this.end(done));
    else
      callBack(
        retrying(isOpenElsewhere, () => this.#remove().catch(unlessGone)),
        done,
      );
  }

  /** Removes the file only if it is still this owner's. A paused owner may have lost it without noticing. */
  async #remove(): Promise<void> {
    const text = await fsCall<string>((done) => readFile(this.#path, "utf8", done));
    if (text.includes(this.#id)) await fsCall((done) => unlink(this.#path, done));
  }

  #isTrusted(): boolean {
    return isWithin(this.#times.trustMs, this.#trusted);
  }

  /**
   * Renews the lock. If the last renewal is still in the thread pool, it is repeated on the event loop, unless the disk
   * hangs, which would block the application. The disk is blamed if diskless calls get through the pool meanwhile.
   */
  #onBeat(): void {
    const renewal = this.#renewing;
    if (renewal === undefined) return this.#renew();
    if (renewal.delay === undefined) afterPoolTrips(PROBE_TRIPS, () => (renewal.delay = "disk"));
    renewal.delay ??= "queue";
    setTimeout(() => {
      if (this.#renewing !== renewal || renewal.delay === "disk" || this.#isEnding) return;
      const began = clocks();
      callBack(this.#write(onEventLoop), (error) => {
        if (error === undefined ? this.#isPrompt(began) : isLoss(error)) this.#settle(renewal, began, error);
      });
    }, this.#times.beatMs / 2).unref();
  }

  #renew(done?: Done): void {
    const isUnderWay = this.#renewing !== undefined;
    this.#renewing ??= { waiting: [] };
    if (done !== undefined) this.#renewing.waiting.push(done);
    if (!isUnderWay) this.#renewNow(this.#renewing);
  }

  #renewNow({ waiting }: Renewal, retries: number = MAX_RETRIES): void {
    const [began, renewal] = [clocks(), { waiting }];
    this.#renewing = renewal;
    callBack(this.#write(this.#call), (error) => {
      // After these errors the lock's state is unknown. Writers wait while the renewal is retried.
      if ((isOutOfDescriptors(error) || isOpenElsewhere(error)) && retries > 0 && !this.#isEnding)
        return void setTimeout(() => this.#renewNow(renewal, retries - 1), RETRY_MS);
      const isLate = error === undefined && !this.#isPrompt(began);
      if (isLate && !this.#isEnding) return this.#renewNow(renewal);
      this.#renewing = undefined;
      this.#settle(renewal, began, isLate ? new Error("the directory's lock is being released") : error);
    });
  }

  /** True if a renewal was fast enough to count. During a slow one, another process may have held the lock. */
  #isPrompt(began: Moment): boolean {
    return isWithin(this.#times.watchMs / 2, began);
  }

  #settle({ waiting }: Renewal, began: Moment, error: Error | undefined): void {
    if (error === undefined && !(this.#isTrusted() && began[0] < this.#trusted[0])) this.#trusted = began;
    if (error !== undefined && isLoss(error)) this.#lose(error);
    for (const one of waiting.splice(0)) one(this.#lost ?? error);
    if (error !== undefined) return;
    const resume = this.#onRenewal;
    this.#onRenewal = undefined;
    resume?.();
  }

  async #write(callDisk: CallDisk): Promise<void> {
    const path = this.#path;
    const onDisk = <T>(blocking: () => T, pooled: (done: FsCallback<T>) => void): Promise<T> =>
      callAsync<T>((done) => callDisk(blocking, pooled, done));
    const text = await onDisk<string>(
      () => readFileSync(path, "utf8"),
      (done) => readFile(path, "utf8", done),
    );
    if (!text.includes(this.#id)) throw new TakenOver("another process overwrote it");
    const beat = lockText(this.#owner, this.#id, ++this.#beat);
    await onDisk(
      () => writeFileSync(path, beat, IN_PLACE),
      (done) => writeFile(path, beat, IN_PLACE, done),
    );
    const names = await onDisk<string[]>(
      () => readdirSync(dirname(path)),
      (done) => readdir(dirname(path), done),
    );
    if (!names.includes(basename(path))) throw new TakenOver("it was removed");
    if (names.some(this.#isHigher)) throw new TakenOver("another process created a newer lock file");
  }

  #lose(cause: Error): void {
    if (this.#lost !== undefined) return;
    this.#lost = this.#lostBy(cause);
    this.#onLoss?.(this.#lost);
  }

  #lostBy(cause: Error): ViewstampError {
    return new ViewstampError(
      "DataInUse",
      `this replica lost its lock ${basename(this.#path)} on ${dirname(this.#path)} (${cause.message}). Make sure that only one process uses the directory`,
      { cause, data: { directory: dirname(this.#path) } },
    );
  }
}

class TakenOver extends Error {}

function isLoss(error: Error): boolean {
  return isGone(error) || error instanceof TakenOver;
}

type Moment = readonly [monotonic: number, wall: number];

function isWithin(ms: number, [monotonic, wall]: Moment): boolean {
  const now = clocks();
  return now[0] - monotonic < ms && Math.abs(now[1] - wall) < ms;
}

export function clocks(): Moment {
  return [monotonicClock.now(), wallClock.now()];
}
