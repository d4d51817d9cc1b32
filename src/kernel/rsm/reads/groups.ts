/**
 * Puts the subscribers of a live query into groups (docs/internals/machines.md#live-queries). All subscribers in a
 * group get the same result, so the primary executes the query once per group. Each group's last result is cached for a
 * moment, for new subscribers.
 * @module
 */
import type { NamePattern } from "../../protocol/access.ts";
import { calleeOf } from "../../protocol/calls.ts";
import type { WatchCounts } from "../../protocol/costs.ts";
import type { Asker, Exception } from "../../protocol/machine.ts";
import type { ReplicatedState } from "../state/state.ts";
import type { Staleness, Tracked } from "./staleness.ts";

/**
 * A result is cached this long for subscribers that arrive later. All cached results together stay within
 * `MAX_RECENT_BYTES`.
 */
export const RECENT_MS = 1000;
const MAX_RECENT_BYTES = 8 * 1024 * 1024;
/** An estimate of the memory of a group, apart from its query and result. */
const GROUP_BYTES = 1024;

/** What two callers must have in common to share a result. `caller` means the same rights and the same subject. */
export type Sharing = "nothing" | "rights" | "caller";

export type Caller = Pick<Asker, "scope" | "subject">;

export interface Result {
  readonly body: Uint8Array;
  readonly thrown: Exception | undefined;
}

/** All groups of one query with one input. A family is dropped with its last group. */
interface Family<Member> extends Pick<Tracked, "machine" | "names"> {
  readonly text: string;
  readonly body: Uint8Array;
  readonly sharing: Sharing;
  readonly counts: WatchCounts | undefined;
  readonly groups: Map<string, Group<Member>>;
}

/**
 * The subscribers that share one execution of a query. A group exists while it has members or a cached result. The
 * query runs as the group's first caller. If an execution reads more about that caller than `sharing` allows, the
 * family is regrouped before any subscriber gets the result.
 */
export interface Group<Member> extends Tracked, Caller {
  readonly family: Family<Member>;
  readonly key: string;
  readonly members: Set<Member>;
  /** Whether a member may lack the last result. */
  hasUnchecked: boolean;
  fingerprint: string;
  result: Result | undefined;
  ranAtTime: number;
  isDropped: boolean;
}

export class Groups<Member> {
  readonly #state: ReplicatedState;
  readonly #staleness: Staleness<Group<Member>>;
  /** Keyed by the query's exact bytes, not a hash: a collision would show one caller's result to another caller. */
  readonly #families: Map<string, Family<Member>> = new Map();
  readonly #cached: Set<Group<Member>> = new Set();
  #cachedBytes = 0;

  constructor(state: ReplicatedState, staleness: Staleness<Group<Member>>) {
    this.#state = state;
    this.#staleness = staleness;
  }

  get isEmpty(): boolean {
    return this.#families.size === 0;
  }

  /** Finds or creates the caller's group. A new group must get a member or a result at once. */
  of(body: Uint8Array, caller: Caller): Group<Member> {
    const family = this.#families.getOrInsertComputed(textOf(body), (text) => this.#newFamily(text, body));
    return this.inFamily(family, caller);
  }

  inFamily(family: Family<Member>, { scope, subject }: Caller): Group<Member> {
    const { machine, names, sharing, groups } = family;
    const key =
      sharing === "nothing" ? "" : JSON.stringify([scope?.(machine), sharing === "caller" ? subject : undefined]);
    const found = groups.get(key);
    if (found !== undefined) return found;
    const group: Group<Member> = {
      machine,
      names,
      validAt: -1,
      basis: "none",
      lane: "rounds",
      isDue: false,
      family,
      key,
      scope,
      subject,
      members: new Set(),
      hasUnchecked: false,
      fingerprint: "",
      result: undefined,
      ranAtTime: 0,
      isDropped: false,
    };
    groups.set(key, group);
    this.#staleness.add(group);
    return group;
  }

  /**
   * Replaces all groups of a query, after an execution has shown that `sharing` must change. Returns the new group of
   * that execution's caller, and the members of the old groups, which are left without a group.
   */
  regroup(ran: Group<Member>, sharing: Sharing): { group: Group<Member>; members: readonly Member[] } {
    const family: Family<Member> = { ...ran.family, sharing, groups: new Map() };
    const group = this.inFamily(family, ran);
    const old = [...ran.family.groups.values()];
    const members = old.flatMap((one) => [...one.members]);
    for (const one of old) {
      one.members.clear();
      this.#forget(one);
    }
    this.#families.set(family.text, family);
    return { group, members };
  }

  leave(group: Group<Member>, member: Member): void {
    group.members.delete(member);
    this.#dropIfUnused(group);
  }

  cache(group: Group<Member>, result: Result, now: number): void {
    this.#cachedBytes -= bytesOf(group);
    group.result = result;
    group.ranAtTime = now;
    this.#cachedBytes += bytesOf(group);
    this.#cached.add(group);
  }

  /** Frees an eighth of the cache if it is full, so that trimming is rare. */
  trimCache(): void {
    if (this.#cachedBytes <= MAX_RECENT_BYTES) return;
    for (const group of this.#cached) {
      if (this.#cachedBytes <= (MAX_RECENT_BYTES * 7) / 8) return;
      this.#forget(group);
    }
  }

  forgetOldResults(now: number): void {
    for (const group of this.#cached) if (now - group.ranAtTime >= RECENT_MS) this.#forget(group);
  }

  #forget(group: Group<Member>): void {
    this.#cachedBytes -= bytesOf(group);
    group.result = undefined;
    this.#cached.delete(group);
    this.#dropIfUnused(group);
  }

  #dropIfUnused(group: Group<Member>): void {
    if (group.members.size > 0 || group.result !== undefined) return;
    const { family } = group;
    group.isDropped = true;
    family.groups.delete(group.key);
    if (family.groups.size === 0) this.#families.delete(family.text);
    this.#staleness.remove(group);
  }

  #newFamily(text: string, body: Uint8Array): Family<Member> {
    // Bytes that are not a call belong to no machine. Their result is an error.
    const machine = calleeOf(body)?.machine ?? "";
    const { needs, reads } = this.#state.machine.access("query", body);
    const needed = needs.includes("admin") ? [] : (needs as readonly NamePattern[]);
    const names = reads?.map((name) => ({ name, isPrefix: false })) ?? needed;
    const counts = this.#state.machine.costs.watchCounts(body);
    return { machine, names, text, body, sharing: "nothing", counts, groups: new Map() };
  }
}

function bytesOf({ family, key, result }: Group<unknown>): number {
  return result === undefined ? 0 : GROUP_BYTES + 2 * family.body.length + key.length + result.body.length;
}

/** Returns a string with one character for each byte, for use as a map key. */
function textOf(bytes: Uint8Array): string {
  let text = "";
  // `Reflect.apply` is several times faster than spreading the bytes.
  for (let at = 0; at < bytes.length; at += 4096)
    text += Reflect.apply(String.fromCharCode, undefined, bytes.length <= 4096 ? bytes : bytes.subarray(at, at + 4096));
  return text;
}
