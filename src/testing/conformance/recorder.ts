/**
 * Records the events of connections, so that a test can wait for them.
 * @module
 */
import assert from "node:assert/strict";
import type {
  Closed,
  Connection,
  ConnectionHandler,
  Listener,
  ListenOptions,
  Transport,
} from "../../kernel/protocol/transport.ts";
import { bounded, until, within } from "./suite.ts";

/** A handler that keeps everything, and the connection it belongs to. */
export class Recorder implements ConnectionHandler {
  readonly frames: Uint8Array[] = [];
  readonly events: string[] = [];
  connection!: Connection;
  end: Closed | undefined;
  onOpened: (() => void) | undefined;
  onReceived: ((frame: Uint8Array) => void) | undefined;
  #waiters: (() => void)[] = [];

  opened(): void {
    this.#note("opened");
    this.onOpened?.();
  }

  received(frame: Uint8Array): void {
    this.frames.push(frame);
    this.#note("received");
    this.onReceived?.(frame);
  }

  closed(closed: Closed): void {
    this.end = closed;
    this.#note("closed");
  }

  isOpen(): Promise<void> {
    return this.until("opened", () => this.events.includes("opened"));
  }

  has(frames: number): Promise<void> {
    return this.until(`${frames} frames`, () => this.frames.length >= frames);
  }

  async isClosed(): Promise<Closed> {
    await this.until("closed", () => this.end !== undefined);
    return this.end!;
  }

  /** Checks the condition after each event. */
  until(what: string, holds: () => boolean): Promise<void> {
    return within(what, (done) => {
      const look = (): void => (holds() ? done() : void this.#waiters.push(look));
      look();
    });
  }

  /** Opened at most once and first, closed once and last. */
  assertOrder(): void {
    assert.match(this.events.join(" "), /^(opened( received)* )?closed$/);
  }

  #note(event: string): void {
    this.events.push(event);
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const look of waiters) look();
  }
}

export function dial(transport: Transport, url: string, recorder: Recorder = new Recorder()): Recorder {
  recorder.connection = transport.dial(url, recorder);
  return recorder;
}

/** A listener and the recorders of the connections that it accepted. */
export interface Listening {
  readonly listener: Listener;
  readonly taken: Recorder[];
}

export async function listen(
  transport: Transport,
  url: string,
  prepare: (recorder: Recorder) => void = () => {},
  options: ListenOptions = {},
): Promise<Listening> {
  const taken: Recorder[] = [];
  const listening = transport.listen(
    url,
    (connection) => {
      const recorder = new Recorder();
      recorder.connection = connection;
      taken.push(recorder);
      prepare(recorder);
      return recorder;
    },
    options,
  );
  return { listener: await bounded("listen", listening), taken };
}

/** Sends every frame back. */
export function echo(recorder: Recorder): void {
  recorder.onReceived = (frame) => recorder.connection.send(frame);
}

/** Both ends of one open connection. */
export async function pair(
  transport: Transport,
  listening: Listening,
): Promise<readonly [dialer: Recorder, accepted: Recorder]> {
  const before = listening.taken.length;
  const dialer = dial(transport, listening.listener.url);
  await dialer.isOpen();
  await until("accepted", () => listening.taken.length > before);
  const accepted = listening.taken[before]!;
  await accepted.isOpen();
  return [dialer, accepted];
}

/** Bytes that differ by position and by `seed`. */
export function pattern(length: number, seed: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let at = 0, word = seed + 1; at < length; at++) {
    word = (Math.imul(word, 1_103_515_245) + 12_345) >>> 0;
    bytes[at] = word >>> 16;
  }
  return bytes;
}
