// Turns the whole memory of a replica's machines into plain values, private fields included. A new index is therefore
// compared with a rebuilt one unless it is listed here.
import type { Loose } from "../services/jobs/support.ts";
import { JOBS, type Replica } from "./replica.ts";

/** By class: the fields that a restored replica need not share. */
const LOCAL: Record<string, string[]> = {
  // Watchers are told when a replica lacks the history, or the version at which a scan began.
  Store: ["history", "pins"],
  // Metrics of this process. The revision is in the snapshot from version 2 on.
  LockTable: ["waits", "holds", "revision"],
  // A cache, which is compared as the deadline after each entry; the mark that asks the migration for a rebuild;
  // and the history for watches.
  Tables: ["$deadline", "hasCorruptIndexes", "changes"],
  // A lower bound that only shortens a search.
  JobQueue: ["$payloadsFrom", "$droppableFrom", "$cancelledFrom", "$failedFrom"],
};

/** By class: the content, where the layout depends on the order of writes. `row` reads the record of a handle. */
const CONTENTS: Record<string, (value: Loose, row: (handle: number) => unknown) => unknown> = {
  VersionedMap: (map) => [map.size, ...map],
  SideTable: (table) => [table.size, table.bytes, ...table],
  SortedNames: (names) => [...names],
  Grants: (grants) => [grants.length, grants.first, ...grants],
  WaitQueue: (queue) => [queue.$count, ...queue],
  // `newest` is only an upper bound.
  LockTable: (table) => ({
    ...table,
    $sessions: [...table.$sessions].map(([id, { newest, ...requests }]) => [id, requests]),
  }),
  // The entries are rows, and a restore packs several into one.
  Store: (store) => ({ ...store, entries: [store.entries.size, ...Array.from(store.entries, ([key]) => key)] }),
  QueueBalance: (balance) => ({ ...balance, groups: balance.groups ?? new Map() }),
  // A guard also knows where a handler has last read it.
  PlainState: (state) => [state.copy()],
  SortFields: () => undefined,
  MemoryRecords: (records) => records.$live,
  JobStore: (store) => store.$objects.size,
  SortedHandles: (index, row) => [index.size, ...Array.from(index.toArray(), row)],
  JobIndex: (index, row) => CONTENTS.SortedHandles(index, row),
  JobQueue: (queue, row) => ({
    ...queue,
    pendingByGroup: queue.pendingByGroup ?? new Map(),
    pendingChildrenByGroup: queue.pendingChildrenByGroup ?? new Map(),
    keptIds: queue.keptIds ?? new Map(),
    $keptKeys: queue.$keptKeys ?? new Map(),
    $held: new Map([...(queue.$held ?? [])].map(([id, handle]) => [id, row(handle)])),
  }),
  ReadyJobs: (ready, row) => {
    ready.$refresh();
    const head = (one) => ({ ...one, lane: one.lane.number });
    return {
      ...ready,
      $lanes: ready.$lanes
        .filter(({ jobs, heads }) => jobs.size + heads.size > 0)
        .map((lane) => ({ ...lane, heads: [...lane.heads].map(([key, handle]) => [head(key), row(handle)]) })),
      $groups: new Map([...ready.$groups].map(([name, group]) => [name, { ...group, heads: group.heads.map(head) }])),
    };
  },
};

export function contentOf({ router, build }: Replica): Loose {
  const row = (handle) => router.find(JOBS).state.records.read(handle);
  const plain = (value: Loose): unknown => {
    if (typeof value === "function") return undefined;
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
    if (Array.isArray(value)) return value.map(plain);
    // These keep the order of insertion, on which nothing may depend.
    if (value instanceof Map || value instanceof Set)
      return Object.fromEntries(Array.from(value.entries(), ([key, item]) => [` ${key.order ?? key}`, plain(item)]));
    const name = value.constructor === Object ? "" : value.constructor.name.replace(/^_/, "");
    const content = name in CONTENTS ? CONTENTS[name](value, row) : value;
    if (typeof content !== "object" || Array.isArray(content)) return plain(content);
    const fields = {};
    for (const key in content) if (!LOCAL[name]?.includes(key)) fields[key] = plain(content[key]);
    return fields;
  };
  const stateOf = ({ name, state }) => (name === "kv" ? build.storeOf(state) : state);
  return Object.fromEntries(router.running.map((runner) => [runner.name, plain(stateOf(runner))]));
}
