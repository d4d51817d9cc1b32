/**
 * Provides `pagedStore`, which shows the beginning of a long list in a UI, updates it live, and loads more on request.
 *
 * Each page is its own live query. The visible pages have fixed bounds, so an insert pushes no entry out of a page. If
 * the list may go on, one hidden page follows them and determines `hasMore`. That page is *open*: it has no upper
 * bound. All pages show the same position of the log, so no entry is missed or repeated.
 * @module
 */
import { decodeValue, encodeValue } from "../protocol/codec/values.ts";
import { checkOption, refuseUnknown } from "../protocol/option-checks.ts";
import { DEFAULT_PAGE_SIZE, INVALID_PAGE, MAX_PAGE_SIZE, type Page, type PageRequest } from "../protocol/page.ts";
import type { QueryStore, StoreSnapshot } from "./contract.ts";
import { Handlers } from "./handlers.ts";
import type { Patch } from "./session/members.ts";
import { withoutChanging, withPartsOf } from "./shared-parts.ts";
import { environmentOf, PATCHED_THROUGH, type StoreOptions } from "./store.ts";

/** The state of a paged store. */
export interface PagedSnapshot<Item> extends StoreSnapshot<Item[]> {
  /** Whether the list goes on after `value`. */
  readonly hasMore: boolean;
}

/** A store whose value is the beginning of a list. Its functions need no `this`, so they can be destructured. */
export interface PagedStore<Item> extends QueryStore<Item[]> {
  /** See `QueryStore.subscribe`. */
  readonly subscribe: (listener: (snapshot: PagedSnapshot<Item>) => void) => () => void;
  /** See `QueryStore.getSnapshot`. */
  readonly getSnapshot: () => PagedSnapshot<Item>;
  /** See `QueryStore.getServerSnapshot`. */
  readonly getServerSnapshot: () => PagedSnapshot<Item>;
  /** Adds a page to `value`, if the list has more. Further calls do nothing until that page has arrived. */
  readonly loadMore: () => void;
}

/** The options of `pagedStore`. */
export interface PagedStoreOptions extends StoreOptions {
  /**
   * How many entries the store begins with, and `loadMore` adds. Three times as many must fit in one reply.
   * @default 50
   */
  readonly pageSize?: number | undefined;
}

type PageStore = QueryStore<Page<unknown>>;

const INITIAL: PagedSnapshot<never> = /* @__PURE__ */ Object.freeze({
  value: undefined,
  error: undefined,
  isLive: false,
  hasMore: false,
});

/** How many pages a list may grow by through inserts. Entries beyond that are hidden until `loadMore`. */
const MAX_GAINED_PAGES = 10;

/** Keyed by each list's anchor (see `List.#anchor`), because equal arguments give the same anchor store. */
const lists: WeakMap<object, PagedStore<unknown>> = /* @__PURE__ */ new WeakMap();

/**
 * The store of a query that returns `pageOf`. `input` is the query's input without `page`. Equal arguments give the same
 * store, so a component may call this each time that it renders.
 *
 * @example
 * ```ts
 * const { subscribe, getSnapshot, getServerSnapshot, loadMore } = pagedStore(client.issues, { team: "core" });
 * const { value, hasMore } = useSyncExternalStore(subscribe, getSnapshot, getServerSnapshot);
 * ```
 *
 * @throws {ViewstampError} `InvalidInput`, `InvalidOptions`
 */
export function pagedStore<Input extends { readonly page?: unknown }, Item>(
  query: { readonly store: (input: Input, options?: StoreOptions) => QueryStore<Page<Item>> },
  input: NoInfer<Omit<Input, "page">>,
  options: PagedStoreOptions = {},
): PagedStore<Item> {
  checkOption(typeof query?.store === "function", "query", "a query of a client, such as client.issues", query);
  checkOption(Object(input) === input, "input", "an object", input);
  refuseUnknown(options, ["subject", "timeoutMs", "pageSize"], "a paged store");
  const { pageSize: size = DEFAULT_PAGE_SIZE, ...others } = options;
  const isSize = Number.isInteger(size) && size >= 1 && size <= MAX_PAGE_SIZE;
  checkOption(isSize, "pageSize", `a whole number from 1 to ${MAX_PAGE_SIZE}`, size);
  const storeOf = (of: object, page: PageRequest): PageStore => query.store({ ...of, page } as Input, others);
  // A page of size 0 ignores `after`. Passing `size` there gives each page size its own anchor store.
  const anchor = storeOf(input, { size: 0, after: size });
  return lists.getOrInsertComputed(anchor, () => {
    const copy = decodeValue(encodeValue(input)) as object;
    return new List(anchor, size, (range) => storeOf(copy, { size, ...range })).handle;
  }) as PagedStore<Item>;
}

type Range = Pick<PageRequest, "after" | "through">;

interface Part extends Range {
  readonly store: PageStore;
  /** The store's snapshot before this part subscribed. It may be stale. */
  readonly before: StoreSnapshot<unknown>;
  /** Set once this open page is shown in `value`, because the other pages are too short or the open page is empty. */
  isInValue?: true;
  /** The upper bound of the fixed page that will replace this open page. It never changes once it is set. */
  end?: unknown;
}

class List {
  readonly handle: PagedStore<unknown>;
  /**
   * The store of an empty page, whose items are the list's optimistic patches. The stream updates it together with the
   * other pages, so a patch disappears exactly when those pages include the patch's command.
   */
  readonly #anchor: PageStore;
  readonly #size: number;
  readonly #storeOf: (range: Range) => PageStore;
  readonly #listeners: Handlers<[PagedSnapshot<unknown>]>;
  readonly #followed: Map<PageStore, () => void> = new Map();
  readonly #failedPatches: WeakSet<Patch> = new WeakSet();
  #shown: readonly Part[];
  /** Replaces `#shown` once all its parts have results. */
  #coming: readonly Part[] | undefined;
  #more: "unwanted" | "wanted" | "coming" = "unwanted";
  /** The length of the list when the last page was asked for. */
  #askedAt = 0;
  /** The last list that had no gap. `#sources` are the page snapshots from which `#snapshot` was built. */
  #whole: { readonly items: unknown[]; readonly hasMore: boolean } | undefined;
  #sources: readonly StoreSnapshot<unknown>[] = [];
  #snapshot: PagedSnapshot<unknown> = INITIAL;
  #published: PagedSnapshot<unknown> = INITIAL;

  constructor(anchor: PageStore, size: number, storeOf: (range: Range) => PageStore) {
    this.#anchor = anchor;
    this.#size = size;
    this.#storeOf = storeOf;
    this.#listeners = new Handlers(environmentOf(anchor));
    this.#shown = [this.#part({})];
    const handle: PagedStore<unknown> = {
      subscribe: (listener) => this.#subscribe(listener),
      getSnapshot: () => this.#read(),
      getServerSnapshot: () => INITIAL,
      sync: anchor.sync,
      loadMore: () => {
        if (this.#more === "unwanted" && this.#read().hasMore) this.#more = "wanted";
        this.#changed();
      },
    };
    const through = (patch: Patch): unknown[] => [anchor, ({ items }: Page<unknown>) => ({ items: [...items, patch] })];
    this.handle = Object.freeze({ ...handle, [PATCHED_THROUGH]: through });
  }

  #part(range: Range): Part {
    const store = this.#storeOf(range);
    return { ...range, store, before: store.getSnapshot() };
  }

  /** Builds the snapshot on demand. It is never stale: the stream updates all pages before any listener runs. */
  #read(): PagedSnapshot<unknown> {
    const sources = [this.#anchor, ...this.#shown.map(({ store }) => store)].map((store) => store.getSnapshot());
    if (sources.length === this.#sources.length && sources.every((one, at) => one === this.#sources[at]))
      return this.#snapshot;
    this.#sources = sources;
    const [anchor, ...pages] = sources.map(({ value }) => value);
    const patches = (anchor?.items ?? []) as Patch[];
    let isCut = pages.some((page) => page?.isCut);
    const old = this.#snapshot;
    if (anchor === undefined || pages.includes(undefined)) this.#whole = undefined;
    else if (!isCut) {
      const last = this.#shown.at(-1)!;
      const open = last.through === undefined ? pages.pop() : undefined;
      const items = pages.flatMap((page) => page!.items);
      const end = open?.next ?? null;
      if (open && (last.isInValue || items.length < this.#size || open.items.length === 0)) {
        last.isInValue = true;
        if (last.end === undefined) last.end = end;
        items.push(...open.items);
        // If the open page's end has moved, the page lacks an entry that was shown, or has an entry too many.
        isCut = encodeValue(end).join() !== encodeValue(last.end).join();
      }
      // Rows keep their identity even when they move between pages, because a patch may compare rows with `===`.
      const known = patches.length === 0 ? old.value : this.#whole?.items;
      const hasMore = open !== undefined && (!last.isInValue || end !== null);
      if (!isCut) this.#whole = { items: withPartsOf(known, items) as unknown[], hasMore };
    }
    let patched: unknown = this.#whole?.items;
    if (patched !== undefined && patches.length > 0)
      patched = withoutChanging(patched, (items) => patches.reduce(this.#patched, items));
    const snapshot: PagedSnapshot<unknown> = {
      value: withPartsOf(old.value, patched) as unknown[] | undefined,
      error: sources.find(({ error }) => error !== undefined)?.error,
      isLive: !isCut && sources.every(({ isLive }) => isLive),
      hasMore: this.#whole?.hasMore === true,
    };
    const isSame = Object.entries(snapshot).every(([name, value]) => value === Reflect.get(old, name));
    return isSame ? old : (this.#snapshot = Object.freeze(snapshot));
  }

  /** A patch that throws is skipped, and its error is rethrown as an uncaught exception. */
  readonly #patched = (value: unknown, patch: Patch): unknown => {
    try {
      return this.#failedPatches.has(patch) ? value : patch(value);
    } catch (error) {
      this.#failedPatches.add(patch);
      environmentOf(this.#anchor).afterIteration(() => {
        throw error;
      });
      return value;
    }
  };

  #subscribe(listener: (snapshot: PagedSnapshot<unknown>) => void): () => void {
    listener(this.#read());
    if (this.#listeners.size === 0) this.#published = this.#snapshot;
    const remove = this.#listeners.add(listener);
    this.#changed();
    return () => {
      remove();
      this.#follow();
    };
  }

  #changed(): void {
    if (this.#coming?.every((part) => this.#hasArrived(part))) {
      [this.#shown, this.#coming] = [this.#coming, undefined];
      if (this.#more === "coming") this.#more = "unwanted";
    }
    // `#read` sets `isInValue`, which `#betterParts` needs.
    this.#read();
    this.#coming ??= this.#betterParts();
    this.#follow();
    if (this.#published !== this.#read()) this.#listeners.call((this.#published = this.#snapshot));
  }

  /** True once the part has a fresh result. An error counts too if the anchor is live, as it is then no outage. */
  #hasArrived(part: Part): boolean {
    const snapshot = part.store.getSnapshot();
    const { isLive } = this.#anchor.getSnapshot();
    if (snapshot.isLive || this.#shown.includes(part)) return true;
    return isLive ? snapshot.error !== undefined : snapshot.value !== undefined && snapshot !== part.before;
  }

  /** Splits pages that have grown, merges pages that have shrunk, and bounds an open page that is to be shown. */
  #betterParts(): Part[] | undefined {
    // A deploy has changed the list's order, so the cursors are invalid and the list restarts from its first page.
    const isOutdated = ({ store }: Part): boolean => Object(store.getSnapshot().error).code === INVALID_PAGE;
    if (this.#shown.length > 1 && this.#shown.some(isOutdated)) return [this.#part({})];
    const parts: Part[] = [];
    /** The length of the previous part if the next part may be merged with it, and otherwise `Infinity`. */
    let joinable = Infinity;
    let count = 0;
    for (const part of this.#shown) {
      const { value } = part.store.getSnapshot();
      if (value === undefined) return undefined;
      const { items, next } = value;
      const { after, through } = part;
      const length = joinable + items.length;
      joinable = Infinity;
      if (through === undefined) parts.push(...this.#fixed(part, next ?? null, count));
      else if (items.length > 0 && count >= this.#askedAt + (1 + MAX_GAINED_PAGES) * this.#size)
        return [...parts, this.#part({ after })];
      else if (next !== undefined)
        parts.push(this.#part({ after, through: next }), this.#part({ after: next, through }));
      else if (length <= this.#size) {
        parts.push(this.#part({ after: parts.pop()!.after, through }));
        joinable = length;
      } else {
        parts.push(part);
        joinable = items.length;
      }
      count += items.length;
    }
    if (parts.at(-1)!.through === null && this.#more === "wanted") this.#more = "unwanted";
    return parts.every((part, at) => part === this.#shown[at]) ? undefined : parts;
  }

  /** Returns the parts that replace the open page. That page ends at `end` and has `count` entries before it. */
  #fixed(open: Part, end: unknown, count: number): Part[] {
    if (!open.isInValue) {
      if (this.#more !== "wanted") return [open];
      [this.#more, this.#askedAt, open.end] = ["coming", count, end];
    }
    const through = open.end;
    const fixed = this.#part({ after: open.after, through });
    return through === null ? [fixed] : [fixed, this.#part({ after: through })];
  }

  /** Subscribes to the stores that the list needs and unsubscribes from the rest. Without listeners it needs none. */
  #follow(): void {
    const parts = [...this.#shown, ...(this.#coming ?? [])];
    const needed = this.#listeners.size === 0 ? [] : [this.#anchor, ...parts.map(({ store }) => store)];
    for (const store of needed) {
      if (this.#followed.has(store)) continue;
      // `subscribe` calls the listener at once, before the store is in `#followed`. That call is ignored.
      this.#followed.set(
        store,
        store.subscribe(() => this.#followed.has(store) && this.#changed()),
      );
    }
    for (const [store, leave] of this.#followed) {
      if (needed.includes(store)) continue;
      this.#followed.delete(store);
      leave();
    }
  }
}
