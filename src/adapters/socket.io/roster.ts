/**
 * Socket.IO asks only the servers that it has heard from, so in a new namespace or after an outage it would miss some.
 * Each server therefore keeps an ephemeral key, and a request first waits until every listed server has been heard.
 * @module
 */

import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import type { ChannelStore } from "../../services/channels/types.ts";
import type { KvDelete, KvPut } from "../../services/kv/calls.ts";
import { pause } from "./pause.ts";

/** As long as Socket.IO waits for responses. */
const CLUSTER_WAIT_MS = 5000;
/** How often a waiting request checks whether a silent server's session has ended. */
const REREAD_MS = 250;

export interface RosterParts {
  readonly store: ChannelStore;
  /** Precedes the uid in the key of each server of the namespace. */
  readonly prefix: string;
  readonly uid: string;
  /** A listed server that stays silent for this long counts as gone. */
  readonly silenceMs: number;
  /** The servers that Socket.IO knows, and the date at which it last heard each. */
  readonly heardAt: Map<string, number>;
  /** Asks all servers for a heartbeat, and resolves once that is stored, together with `arrival`. */
  greet(): Promise<void>;
}

export class Roster {
  readonly arrival: KvPut;
  readonly departure: KvDelete;
  readonly #parts: RosterParts;
  #greeting: Promise<void> | undefined;
  /** The listed servers that Socket.IO does not know, and since when. */
  #silentSince = new Map<string, number>();
  #heard: Promise<void> | undefined;
  #onHeard: () => void = () => {};
  #lastRead: Promise<unknown> | undefined;
  /** The read that waits for the one under way. */
  #nextRead: Promise<string[]> | undefined;

  constructor(parts: RosterParts) {
    this.#parts = parts;
    const key = parts.prefix + parts.uid;
    this.arrival = { key, value: new Uint8Array(), ephemeral: true };
    this.departure = { key, delete: true };
  }

  /** Greets once, or again after a failure. */
  join(): Promise<void> {
    return (this.#greeting ??= this.#parts.greet().catch((error) => {
      this.#greeting = undefined;
      throw error;
    }));
  }

  noteHeard(uid: string): void {
    if (!this.#silentSince.delete(uid)) return;
    this.#heard = undefined;
    this.#onHeard();
  }

  /** Resolves once Socket.IO knows every server. Of two servers that join at once, at least one finds the other. */
  async complete(): Promise<void> {
    await answered(this.join());
    while (await this.#lacksServer())
      await pause(REREAD_MS, (this.#heard ??= new Promise((end) => (this.#onHeard = end))));
  }

  async #lacksServer(): Promise<boolean> {
    const { uid, heardAt, silenceMs, greet } = this.#parts;
    const listed = await answered(this.#listed());
    // Otherwise the silence of an outage could make Socket.IO give up a live server in the middle of the request.
    for (const other of listed) if (heardAt.has(other)) heardAt.set(other, Date.now());
    const silent = listed.filter((other) => other !== uid && !heardAt.has(other));
    const [now, before] = [systemClock.now(), this.#silentSince];
    this.#silentSince = new Map(silent.map((other) => [other, before.get(other) ?? now]));
    // Their last heartbeats may have come while this server was not subscribed. The sender reports a failure.
    if (silent.some((other) => !before.has(other))) greet().catch(() => {});
    return [...this.#silentSince.values()].some((since) => now - since < silenceMs);
  }

  /** Requests share a read that begins after them, so that a burst takes only one of the handle's calls. */
  #listed(): Promise<string[]> {
    return (this.#lastRead = this.#nextRead ??=
      Promise.allSettled([this.#lastRead]).then(() => {
        this.#nextRead = undefined;
        return this.#read();
      }));
  }

  async #read(): Promise<string[]> {
    const { store, prefix } = this.#parts;
    const uids: string[] = [];
    let after: string | undefined;
    do {
      const page = await store.scan({ prefix, after });
      uids.push(...page.entries.map(({ key }) => key.slice(prefix.length)));
      after = page.next;
    } while (after !== undefined);
    return uids;
  }
}

async function answered<Result>(call: Promise<Result>): Promise<Result> {
  const settled = call.then(() => true);
  if (await pause(CLUSTER_WAIT_MS, settled)) return call;
  throw new ViewstampError("Timeout", "the other Socket.IO servers cannot be found, as the cluster does not answer");
}
