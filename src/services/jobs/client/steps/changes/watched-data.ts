/**
 * Finds what has changed in `job.data` and in the results that a handler has received. A `Proxy` would break
 * `structuredClone`, so this keeps the contents of each object, and compares them.
 * @module
 */

import { unlessThrown } from "../../../../../kernel/util/unless-thrown.ts";
import { contentsOf, isContainer, typeOf } from "../../contents.ts";
import { wasLarge } from "../../values.ts";

export type Key = string | number;
/** `null` stands for what no key reaches: the size of a collection, the time of a date, or all of a byte array. */
export type Field = Key | null;

/** One field's change. It names the field in a way that holds in every run of the handler. */
export type Change = readonly [
  /** The call that gave the object, or `DATA`, and the keys that led to the object when the handler got it. */
  origin: readonly Key[],
  /** For an object that was attached later: the keys that lead to it from there. */
  path: readonly Key[],
  field: Field,
  hash: number,
  oldHash: number,
  isDeleted: boolean,
];

/** The name under which the job itself is watched. No call has it. */
export const DATA = "";

/**
 * Every step compares all that is watched. So of the results, only the oldest and the newest objects are: this many of
 * each, and fewer in a run of many steps.
 */
const watchedAfter = (steps: number): number => (steps > 1000 ? 150 : steps > 100 ? 500 : MAX_WATCHED);
const MAX_WATCHED = 10_000;
/** Of a value that came in parts, only this much is watched, from its top. */
const MAX_WATCHED_OF_LARGE = 2000;
/** A large object counts as several. */
const PARTS_PER_OBJECT = 16;
const BYTES_PER_OBJECT = 512;
/** One missing change to a collection fails a replay, so a sort need not list them all. */
const MAX_CHANGES_OF_COLLECTION = 16;
const MAX_DEPTH = 32;
const MAX_HASHED_PARTS = 10_000;

interface Node {
  readonly value: object;
  /** That of `typeOf`, `Job`, `Accessors` for an object that may have getters, or `Unreadable`. */
  type: string;
  /** Whether the handler got the object in its place. Otherwise `parent` and `key` follow its moves. */
  readonly isOriginal: boolean;
  parent: Node | undefined;
  key: Key;
  contents: ArrayLike<unknown>;
}

/** `#trim` may drop the node's own contents before they are compared. */
interface Changed {
  readonly node: Node;
  readonly old: ArrayLike<unknown>;
  readonly now: ArrayLike<unknown>;
}

/** Browsers have no `Buffer`. */
const runtime = globalThis as { readonly Buffer?: { compare(a: unknown, b: unknown): number } };

/** Set while the worker, and not the handler, reads the data. */
export let isInspecting = false;

/** The worker's own getters. Each stands for the value of a plain field. */
export const standIns: WeakSet<object> = new WeakSet();

/** The first run that has noted a change to each object. Another run that has the same object shares it. */
const notedBy: WeakMap<object, symbol> = new WeakMap();

export function inspecting<Result>(read: () => Result): Result {
  const wasInspecting = isInspecting;
  isInspecting = true;
  try {
    return read();
  } finally {
    isInspecting = wasInspecting;
  }
}

export class WatchedData {
  readonly #run: symbol = Symbol();
  readonly #data: Node[] = [];
  readonly #results: Node[] = [];
  #resultsWeight = 0;
  #steps = 0;
  /** Most handlers change nothing, so nodes enter the index only when it is needed. */
  #unindexed: Node[] = [];
  #index: WeakMap<object, Node> | undefined;

  /** Call once, before any result. */
  addJob(job: { readonly data: unknown }): void {
    const root = newNode(job, "Job", true, undefined, DATA, read);
    // The handler has had the data already, so it may have made cycles and getters.
    const seen = new Set<object>();
    this.#addOriginals(root, this.#data, (value) => seen.size < seen.add(value).size, read, job.data);
  }

  /** Call before the handler gets it. */
  addResult(call: string, value: unknown): void {
    if (!isContainer(value)) return;
    const root = newNode(value, typeOf(value), true, undefined, call, readPlain);
    this.#resultsWeight += this.#addOriginals(root, this.#results, () => true, readPlain, value);
    this.#trim();
  }

  stepBegan(): void {
    this.#steps++;
    this.#trim();
  }

  /** Passes over what has changed since the last look. */
  skipChanges(): void {
    inspecting(() => this.#update());
  }

  /** What has changed since the last look. */
  takeChanges(): Change[] {
    return inspecting(() => this.#update().flatMap((changed) => this.#changesOf(changed)));
  }

  /** Whether the object is known to outlive the runs of handlers, as a cache does. */
  isShared(value: unknown): boolean {
    return (notedBy.get(value as object) ?? this.#run) !== this.#run;
  }

  /** An original object stands for itself, whatever becomes of its contents. */
  hashOf(root: unknown): number {
    let hash = FNV_OFFSET;
    let parts = 0;
    const add = (value: unknown, depth: number): void => {
      const node = isContainer(value) ? this.#indexed().get(value) : undefined;
      if (node?.isOriginal) hash = withText(hash, JSON.stringify(originOf(node)));
      else if (!isContainer(value) || depth === MAX_DEPTH)
        hash = withText(hash, Object(value) === value ? "instance" : `${typeof value} ${String(value)};`);
      else {
        hash = withText(hash, `${typeOf(value)} ${String(fieldOf(value, null))};`);
        if (!ArrayBuffer.isView(value))
          for (const part of partsOf(value)) if (parts++ < MAX_HASHED_PARTS) add(part, depth + 1);
      }
    };
    unlessThrown(() => add(root, 0));
    return hash >>> 0;
  }

  /** Returns the weight that it has added. */
  #addOriginals(
    root: Node,
    list: Node[],
    isNew: (value: object) => boolean,
    fill: typeof read,
    whole: unknown,
  ): number {
    if (wasLarge(whole)) return this.#addTop(root, list, isNew, fill);
    let weight = 0;
    for (let next = list.push(root) - 1; next < list.length; next++) {
      const node = list[next]!;
      weight += weightOf(node);
      this.#unindexed.push(node);
      eachChild(node, (value, key) => isNew(value) && list.push(newNode(value, typeOf(value), true, node, key, fill)));
    }
    return weight;
  }

  /** The same for a large value. The objects that do not fit are only known, so that they never count as attached. */
  #addTop(root: Node, list: Node[], isNew: (value: object) => boolean, fill: typeof read): number {
    let weight = 0;
    const found = [root];
    for (const node of found) {
      this.#unindexed.push(node);
      const free = MAX_WATCHED_OF_LARGE - weight;
      if (free <= 0 || weightOf({ type: node.type, contents: { length: lengthOf(node) } }) > free) continue;
      fill(node);
      weight += weightOf(node);
      list.push(node);
      eachChild(
        node,
        (value, key) => isNew(value) && found.push(newNode(value, typeOf(value), true, node, key, () => {})),
      );
    }
    return weight;
  }

  #update(): Changed[] {
    const nodes: Node[] = [];
    for (const node of this.#data) if (!isUnchanged(node)) nodes.push(node);
    for (const node of this.#results) if (!isUnchanged(node)) nodes.push(node);
    if (nodes.length === 0) return [];
    const changed = nodes.map((node) => {
      const old = node.contents;
      read(node);
      this.#addAttached(node);
      return { node, old, now: node.contents };
    });
    this.#resultsWeight = this.#results.reduce((sum, node) => sum + weightOf(node), 0);
    this.#trim();
    return changed;
  }

  /** What the handler attaches is watched like a result, because it may replace it again and again. */
  #addAttached(changed: Node): void {
    const found = [changed];
    for (const parent of found)
      eachChild(parent, (value, key) => {
        const known = this.#indexed().get(value);
        if (known?.isOriginal === false) Object.assign(known, { parent, key });
        if (known !== undefined || found.length > MAX_WATCHED) return;
        const node = newNode(value, typeOf(value), false, parent, key, read);
        this.#indexed().set(value, node);
        this.#results.push(node);
        found.push(node);
      });
  }

  #trim(): void {
    const half = watchedAfter(this.#steps);
    // The slack keeps a run from coming here for each result.
    if (this.#resultsWeight <= 2.2 * half) return;
    const nodes = this.#results;
    let [start, end, oldest, newest] = [0, nodes.length, 0, 0];
    while (start < end && oldest < half) oldest += weightOf(nodes[start++]!);
    while (start < end && newest < half) newest += weightOf(nodes[--end]!);
    for (const node of nodes.splice(start, end - start)) node.contents = [];
    this.#resultsWeight = oldest + newest;
  }

  #indexed(): WeakMap<object, Node> {
    this.#index ??= new WeakMap();
    for (const node of this.#unindexed) this.#index.set(node.value, node);
    if (this.#unindexed.length > 0) this.#unindexed = [];
    return this.#index;
  }

  #changesOf({ node, old, now }: Changed): Change[] {
    if (node.type === "Unreadable") return [];
    if (!notedBy.has(node.value)) notedBy.set(node.value, this.#run);
    const path: Key[] = [];
    let top = node;
    for (; !top.isOriginal; top = top.parent!) {
      if (fieldOf(top.parent!.value, top.key) !== top.value || path.length === MAX_DEPTH) return [];
      path.unshift(top.key);
    }
    const origin = originOf(top);
    const type = node.type === "Accessors" ? "Object" : node.type;
    const fields = differences(type, old, now);
    return fields.slice(0, type === "Object" ? Infinity : MAX_CHANGES_OF_COLLECTION).map(([field, before]) => {
      const isDeleted = type === "Object" && !Object.hasOwn(node.value, field!);
      return [origin, path, field, this.hashOf(fieldOf(node.value, field)), this.hashOf(before), isDeleted];
    });
  }
}

/** A field that is missing or unreadable counts as `undefined`. */
export function fieldOf(value: unknown, field: Field): unknown {
  return unlessThrown(() => {
    if (!isContainer(value)) return undefined;
    const type = typeOf(value);
    if (type === "Object") return field === null ? undefined : ownField(value, field);
    if (type === "Date") return (value as Date).getTime();
    if (type === "Uint8Array") return hashOfBytes(value as Uint8Array);
    if (type === "Array") return (value as unknown[])[(field ?? "length") as number];
    if (field === null) return (value as Set<unknown>).size;
    return type === "Map" ? (value as Map<Key, unknown>).get(field) : (value as Set<Key>).has(field) || undefined;
  });
}

/** The handler's getter stands for itself. It may throw, connect to a database, or give the time. */
function ownField(object: object, key: Key): unknown {
  const { get, value } = Object.getOwnPropertyDescriptor(object, key) ?? {};
  return get === undefined ? value : standIns.has(get) ? get() : get;
}

/** Like `contentsOf`, but calls no getter of the handler's. */
function partsOf(value: object): readonly unknown[] {
  if (typeOf(value) !== "Object") return contentsOf(value);
  const parts: unknown[] = [];
  for (const key of Object.keys(value)) parts.push(key, ownField(value, key));
  return parts;
}

function newNode(
  value: object,
  type: string,
  isOriginal: boolean,
  parent: Node | undefined,
  key: Key,
  fill: typeof read,
): Node {
  const node: Node = { value, type, isOriginal, parent, key, contents: [] };
  fill(node);
  return node;
}

/** For an object that no handler has had yet. */
function readPlain(node: Node): void {
  // The `slice` of a `Buffer` shares its bytes.
  node.contents = node.type === "Uint8Array" ? new Uint8Array(node.value as Uint8Array) : contentsOf(node.value);
}

/** Bytes that went to another thread, or a revoked proxy, are gone and not changed. So they are watched no longer. */
function read(node: Node): void {
  const { value, type } = node;
  try {
    if (type === "Job") node.contents = ["data", (value as { data: unknown }).data];
    else if (type !== "Object" && type !== "Accessors") readPlain(node);
    else {
      node.contents = partsOf(value);
      if ((node.contents as unknown[]).some((part) => typeof part === "function")) node.type = "Accessors";
    }
  } catch {
    node.type = "Unreadable";
    node.contents = [];
  }
}

/** Of the contents that a node would have, without reading them. */
function lengthOf({ value, type }: Node): number {
  if (type === "Object") return 2 * (unlessThrown(() => Object.keys(value).length) ?? 0);
  return (value as unknown[]).length ?? 2 * ((value as Set<unknown>).size ?? 0);
}

function weightOf({ type, contents }: Pick<Node, "type" | "contents">): number {
  return 1 + Math.floor(contents.length / (type === "Uint8Array" ? BYTES_PER_OBJECT : PARTS_PER_OBJECT));
}

const isKey = (key: unknown): key is Key => typeof key === "string" || Number.isFinite(key);

/** The members of a `Set` have no key, so no note could name them. */
function eachChild({ type, contents }: Node, visit: (child: object, key: Key) => unknown): void {
  if (type === "Set" || type === "Uint8Array") return;
  const stride = type === "Array" ? 1 : 2;
  for (let index = stride - 1; index < contents.length; index += stride) {
    const [child, key] = [contents[index], stride === 1 ? index : contents[index - 1]];
    if (typeof child === "object" && isKey(key) && unlessThrown(() => isContainer(child))) visit(child!, key);
  }
}

function originOf(node: Node): Key[] {
  return node.parent === undefined ? [node.key] : [...originOf(node.parent), node.key];
}

/** This runs for each watched object at each step, so the common types allocate nothing. */
function isUnchanged({ value, type, contents }: Node): boolean {
  try {
    if (type === "Object") {
      let index = 0;
      for (const key in value)
        if (key !== contents[index++] || !isSame(value[key as never], contents[index++])) return false;
      return index === contents.length;
    }
    if (type === "Array") return areSame(value as unknown[], contents);
    if (type === "Job") return isSame((value as { data: unknown }).data, contents[1]);
    if (type !== "Uint8Array") return type === "Unreadable" || areSame(partsOf(value), contents);
    if (runtime.Buffer !== undefined) return runtime.Buffer.compare(value, contents) === 0;
    return areSame(value as Uint8Array, contents);
  } catch {
    return false;
  }
}

/** `Object.is` costs a call. It would also tell 0 from -0, which have the same hash. */
const isSame = (a: unknown, b: unknown): boolean => a === b || Object.is(a, b);

function areSame(now: ArrayLike<unknown>, old: ArrayLike<unknown>): boolean {
  if (now.length !== old.length) return false;
  for (let index = 0; index < now.length; index++) if (!isSame(now[index], old[index])) return false;
  return true;
}

/** The fields that differ, each with its old value. */
function differences(type: string, old: ArrayLike<unknown>, now: ArrayLike<unknown>): [Field, unknown][] {
  if (type === "Date") return [[null, old[0]]];
  if (type === "Uint8Array") return [[null, hashOfBytes(old as Uint8Array)]];
  const stride = type === "Array" || type === "Set" ? 1 : 2;
  const isResized = type !== "Object" && old.length !== now.length;
  const fields: [Field, unknown][] = isResized ? [[null, old.length / stride]] : [];
  let same = 0;
  while (same < Math.min(old.length, now.length) && Object.is(old[same], now[same])) same++;
  const entriesOf = (contents: ArrayLike<unknown>): Map<unknown, unknown> => {
    const entries = new Map<unknown, unknown>();
    for (let index = same - (same % stride); index < contents.length; index += stride)
      entries.set(type === "Array" ? index : contents[index], type === "Set" || contents[index + stride - 1]);
    return entries;
  };
  const [before, after] = [entriesOf(old), entriesOf(now)];
  for (const key of new Set([...before.keys(), ...after.keys()]))
    if (isKey(key) && !Object.is(before.get(key), after.get(key))) fields.push([key, before.get(key)]);
  return fields;
}

/** The hashes are FNV-1a. They are stored, so they must stay the same in every release. */
const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

function withText(hash: number, text: string): number {
  for (let index = 0; index < text.length; index++) hash = Math.imul(hash ^ text.charCodeAt(index), FNV_PRIME);
  return hash;
}

function hashOfBytes(bytes: Uint8Array): number {
  return bytes.reduce((hash, byte) => Math.imul(hash ^ byte, FNV_PRIME), FNV_OFFSET);
}
