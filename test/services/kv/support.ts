// Calls of kv on a machine that is stepped by hand.

import type { AnyMachine } from "../../../src/kernel/machine/definitions/definition.ts";
import { type KvChanges, type KvEntry, type KvPage, type KvVersioned, kv } from "../../../src/services/kv/machine.ts";
import { drain, Host } from "../../kernel/machine/support.ts";

export class Kv extends Host {
  constructor(machine: AnyMachine = kv) {
    super(machine);
  }

  call<Result = unknown>(name: string, input: unknown, session?: string): Result {
    return (name in kv.commands ? this.value("kv", name, input, session) : this.ask("kv", name, input)) as Result;
  }

  put(key: string, value: string | Uint8Array, more: object = {}, session?: string): number {
    return this.call<{ version: number }>("put", { key, value, ...more }, session).version;
  }

  get(key: string): KvVersioned | undefined {
    return this.call("get", key);
  }

  entries(prefix = ""): KvEntry[] {
    const entries: KvEntry[] = [];
    let after: string | undefined;
    do {
      const page: KvPage = this.call("list", { prefix, after, limit: 1000 });
      entries.push(...page.entries);
      after = page.next;
    } while (after !== undefined);
    return entries;
  }

  changes(after: number, prefix = "", skip = 0): KvChanges | undefined {
    return this.call("changes", { prefix, after, skip });
  }

  /** The number of stored keys, including those that have expired. */
  get stored(): number | undefined {
    return this.machine.report().gauges.find(({ name }) => name === "kv.keys")?.value;
  }

  get snapshotBytes(): Uint8Array {
    return Buffer.concat(drain(this.machine.snapshot()));
  }

  /** Another replica that starts from this one's snapshot. */
  restored(): Kv {
    return Object.assign(new Kv().restore(drain(this.machine.snapshot())), { now: this.now, seqno: this.seqno });
  }
}
