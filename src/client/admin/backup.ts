/**
 * Copies the whole state of a cluster: from its primary, as it is after everything acknowledged before the copy began.
 * @module
 */
import type { Copied, NodeStatus, RefusalCode, ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { sameVersions } from "../../protocol/machine-versions.ts";
import type { Transport } from "../../protocol/transport.ts";
import { type ClusterId, sameViewstamp, type Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import { offAbort, onAbort } from "../aborts.ts";
import { credentialOnce } from "../connection/credential.ts";
import { Link, type LinkEnd, type LinkOwner } from "../connection/link.ts";
import { FINAL_REFUSALS } from "../errors.ts";
import { type ClientCredential, type ClusterAddresses, MAX_TIMEOUT_MS } from "../options.ts";
import { clusterStatus, type StatusAnswer } from "./admin.ts";
import { newestStatus } from "./newest-status.ts";

export interface CopyOptions {
  readonly cluster: ClusterAddresses;
  readonly environment: Environment;
  readonly transport: Transport;
  readonly credential?: ClientCredential | undefined;
  /** Until a first chunk comes, and between chunks. */
  readonly timeoutMs: number;
  /** Takes the chunks in order; the next is asked for when it has resolved. */
  readonly take: (chunk: Uint8Array) => Promise<void>;
  /** Ends the copy with its reason; a chunk may still be being taken then. */
  readonly signal?: AbortSignal;
}

export interface CopiedState {
  readonly at: Viewstamp;
  readonly chunks: number;
  readonly clusterId: ClusterId;
  /** The machines whose state it is. */
  readonly machines: readonly MachineVersion[];
}

/**
 * Resolves when the whole state has been taken. While nothing has been, it goes after the primary through a change of views.
 * @throws {ViewstampError} `NoQuorum` if no node answers or no primary takes requests, `Timeout`, or why the primary refuses.
 * Nothing taken counts then.
 */
export async function copyState(options: CopyOptions): Promise<CopiedState> {
  const { cluster, environment, transport, timeoutMs, signal } = options;
  const end = environment.now() + timeoutMs;
  let isBegun = false;
  const take = (chunk: Uint8Array): Promise<void> => {
    isBegun = true;
    return options.take(chunk);
  };
  let before: unknown;
  const credential = await unlessAborted(credentialOnce(options.credential, environment, timeoutMs), signal);
  for (let failures = 0; ; ) {
    const statusMs = backoffMs(STATUS_MS, failures, { maxMs: MAX_TIMEOUT_MS });
    const left = Math.max(1, Math.ceil(end - environment.now()));
    const asked = clusterStatus(cluster, environment, transport, Math.min(left, statusMs), credential);
    const answers = await unlessAborted(asked, signal);
    try {
      return await copyFrom(answers, { ...options, credential, take });
    } catch (error) {
      const isPassing = error instanceof ViewstampError && (error.code === "NoQuorum" || error.code === "Busy");
      // Nodes that took too long may be far away: they get more time.
      const isSilent = answers.every(({ error }) => error !== undefined && error.code !== "Timeout");
      if (isBegun || !isPassing) throw error;
      // A round that was cut short says only that.
      if (isSilent || environment.now() + AGAIN_MS > end) throw left < statusMs ? (before ?? error) : error;
      before = error;
      // Who is only busy is near enough.
      if (isPassing && error.code === "NoQuorum") failures++;
    }
    await unlessAborted(new Promise<void>((resolve) => environment.setTimer(AGAIN_MS, resolve)), signal);
  }
}

/** The options once a credential function has been called. */
type Resolved = CopyOptions & { readonly credential: string | undefined };

function copyFrom(answers: readonly StatusAnswer[], options: Resolved): Promise<CopiedState> {
  const view = newestStatus(answers.flatMap(({ status }) => status ?? []));
  const primary = view?.members.find(({ id }) => id === view.primary);
  if (view === undefined || primary === undefined) return Promise.reject(noPrimary(answers));
  // Prefer the address at which the primary answered. Any other node that knows it can relay, unless it is too old for that.
  const met = answers.find(({ status }) => status?.id === primary.id && status.incarnation === primary.incarnation);
  const relay = answers.find(({ status }) => status === view && status.gauges !== undefined);
  return new Promise((resolve, reject) => {
    new Copying(met?.url ?? relay?.url ?? primary.url, options, (error, copied) => {
      if (error === undefined) resolve({ ...(copied as Taken), clusterId: view.clusterId });
      else reject(error);
    });
  });
}

function unlessAborted<T>(asked: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return asked;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    asked.then(resolve, reject).finally(() => offAbort(signal, abort));
    if (signal.aborted) abort();
    else onAbort(signal, abort);
  });
}

function noPrimary(answers: readonly StatusAnswer[]): ViewstampError {
  const unauthorized = answers.find(({ error }) => error?.code === "Unauthorized")?.error;
  if (unauthorized !== undefined) return unauthorized;
  const silent = answers.filter(({ status }) => status === undefined);
  const why = silent.map(({ error }) => error?.message).join(", ");
  const also = why === "" ? "" : `; unreachable: ${why}`;
  const nobody = silent.length === answers.length;
  const message = nobody ? `no node answers: ${why}` : `no node that answers knows a primary${also}`;
  return new ViewstampError("NoQuorum", message, { data: { missing: silent.map(({ url }) => url) } });
}

type Taken = Omit<CopiedState, "clusterId">;

/** A node that hangs must not keep the others waiting. */
const STATUS_MS = 2000;

/** A primary that is busy is asked again after this long, and so is the cluster where there is none. */
const AGAIN_MS = 100;

/** After so many refusals in a row all nodes are asked anew who leads. */
const MOST_REFUSALS = 5;

/**
 * One copy over one connection: when that is lost, so is the copy. What machines the state is of, the primary says before and
 * after: versions only go up, so if it says the same they were the same in between, too.
 */
class Copying implements LinkOwner {
  readonly #options: CopyOptions;
  readonly #link: Link;
  readonly #done: (error: unknown, taken: Taken | undefined) => void;
  #machines: readonly MachineVersion[] | undefined;
  #at: Viewstamp | undefined;
  #next = 0;
  #xid = 0;
  #deadline: Timer;
  #again: Timer | undefined;
  #refusals = 0;
  /** A question has no answer yet. While a chunk is taken there is none, and silence means nothing. */
  #isAsked = false;
  /** Why there was no chunk so far. */
  #refusal = "";
  #over = false;
  readonly #abort = (): void => this.#finish(this.#options.signal?.reason);

  constructor(url: string, options: Resolved, done: (error: unknown, taken: Taken | undefined) => void) {
    this.#options = options;
    this.#done = done;
    const { transport, environment, timeoutMs, credential } = options;
    this.#deadline = this.#limit();
    const later = Math.min(timeoutMs + 1, MAX_TIMEOUT_MS);
    this.#link = new Link(
      transport,
      environment,
      { url, greeting: { credential, relay: true }, helloMs: later, silenceMs: later },
      this,
    );
    if (options.signal !== undefined) onAbort(options.signal, this.#abort);
  }

  welcomed(link: Link): void {
    link.settled();
    this.#askStatus();
  }

  received(_link: Link, message: ServerMessage): void {
    if (this.#over || !("xid" in message) || message.xid !== this.#xid) return;
    this.#isAsked = false;
    if (message.type === "copied") this.#take(message);
    else if (message.type === "status") this.#told(message.status);
    else if (message.type === "declined") this.#declined(message.code, message.text);
  }

  frameDone(): void {}

  ended(link: Link, end: LinkEnd): void {
    const text = `${link.url}: ${end.reason}`;
    this.#finish(end.rejection ?? new ViewstampError("NoQuorum", text, { data: { missing: [link.url] } }));
  }

  isWaiting(): boolean {
    return this.#isAsked;
  }

  #askStatus(): void {
    this.#isAsked = true;
    this.#link.send({ type: "askStatus", xid: ++this.#xid });
  }

  #told(status: NodeStatus): void {
    const machines = status.machines.map(({ name, version }) => ({ name, version }));
    if (this.#at === undefined) {
      this.#machines = machines;
      this.#ask();
    } else if (sameVersions(machines, this.#machines ?? [])) {
      this.#finish(undefined, { at: this.#at, chunks: this.#next, machines });
    } else {
      this.#finish(
        new ViewstampError("Busy", `${this.#link.url}: the machines were upgraded during the backup; try again`),
      );
    }
  }

  #ask(): void {
    this.#isAsked = true;
    this.#link.send({ type: "copy", xid: ++this.#xid, next: this.#next });
  }

  #take({ at, index, isEnd, body }: Copied): void {
    if (index !== this.#next || (this.#at !== undefined && !sameViewstamp(this.#at, at))) {
      return this.#finish(
        new ViewstampError("BadMessage", `${this.#link.url} sent a chunk of the backup out of order`),
      );
    }
    this.#at = at;
    if (isEnd) return this.#askStatus();
    this.#next++;
    this.#deadline.cancel();
    this.#options.take(body).then(
      () => {
        if (this.#over) return;
        this.#deadline = this.#limit();
        this.#ask();
      },
      (error: unknown) => this.#finish(error),
    );
  }

  #declined(code: RefusalCode, text: string): void {
    const final = FINAL_REFUSALS[code];
    if (final !== undefined)
      return this.#finish(new ViewstampError(final, `${this.#link.url} refused the backup: ${text}`));
    // Whoever stays busy may have been replaced without knowing it.
    if (this.#next > 0 || code === "INVALID" || code === "NOTPRIMARY" || ++this.#refusals > MOST_REFUSALS) {
      return this.#finish(
        new ViewstampError(code === "INVALID" ? "InvalidInput" : "Busy", `${this.#link.url}: ${text}`),
      );
    }
    this.#refusal = `: it answers ${code} (${text})`;
    this.#again = this.#options.environment.setTimer(AGAIN_MS, () => this.#ask());
  }

  #limit(): Timer {
    const { environment, timeoutMs } = this.#options;
    return environment.setTimer(timeoutMs, () => {
      this.#finish(
        new ViewstampError("Timeout", `${this.#link.url} gave no chunk within ${timeoutMs} ms${this.#refusal}`),
      );
    });
  }

  #finish(error: unknown, taken?: Taken): void {
    if (this.#over) return;
    this.#over = true;
    this.#deadline.cancel();
    this.#again?.cancel();
    if (this.#options.signal !== undefined) offAbort(this.#options.signal, this.#abort);
    this.#link.drop(error === undefined ? "answered" : "given up");
    this.#done(error, taken);
  }
}
