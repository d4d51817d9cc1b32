/**
 * Version 1 of `kv`. Stored logs replay through it and older nodes run it beside this one, so its replies and
 * snapshots must never change.
 * @module
 */
import * as v from "valibot";
import { withAccount } from "../../kernel/machine/contracts/account.ts";
import { command, defineMachine, query } from "../../kernel/machine/definitions/define.ts";
import type { PreviousMachine } from "../../kernel/machine/definitions/definition.ts";
import { EntryMap } from "./counted-map.ts";
import { listSchema, pageOf } from "./pages.ts";
import { readableEntries } from "./ranges.ts";
import { EntryRestoration, entrySlices } from "./slices.ts";
import { account } from "./state.ts";
import { type KvState, keySchema, packed, unpacked, valueSchema, versionOf, versionSchema } from "./values.ts";

export const kvVersion1: PreviousMachine<KvState> = defineMachine({
  name: "kv",
  version: 1,
  init: (): KvState => new EntryMap(),
  commands: {
    put: command(
      v.strictObject({ key: keySchema, value: valueSchema }),
      (state, { key, value }, { viewstamp }) => {
        state.set(key, packed(value, viewstamp.seqno));
        return { version: viewstamp.seqno };
      },
      { names: ({ key }) => [key] },
    ),
    delete: command(keySchema, (state, key) => state.delete(key), { names: (key) => [key], grows: false }),
    compareAndSet: command(
      v.strictObject({ key: keySchema, version: versionSchema, value: v.optional(valueSchema) }),
      (state, { key, version, value }, { viewstamp }) => {
        const current = versionOf(key, state.get(key));
        if (current !== version) return { done: false, version: current };
        if (value === undefined) state.delete(key);
        else state.set(key, packed(value, viewstamp.seqno));
        return { done: true, version: value === undefined ? 0 : viewstamp.seqno };
      },
      { names: ({ key }) => [key], grows: ({ value }) => value !== undefined },
    ),
  },
  queries: {
    get: query(
      keySchema,
      (state, key) => {
        const found = state.get(key);
        return found && unpacked(key, found);
      },
      { names: (key) => [key] },
    ),
    list: query(
      listSchema,
      (state, { prefix, after, limit }, { readable }) => pageOf(readableEntries(state, prefix, after, readable), limit),
      { names: () => [] },
    ),
  },
  snapshot: withAccount((state: KvState) => entrySlices(state.snapshot()), account),
  restore: () => new EntryRestoration(),
});
