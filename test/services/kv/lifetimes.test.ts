// A conditional write changes a key's TTL or owner only if it says so, and otherwise the whole call changes nothing.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { outcomeOf } from "../../../src/kernel/client/session/outcome.ts";
import { defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { SYSTEM_MACHINE } from "../../../src/kernel/protocol/machine-versions.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { COMMIT_CALL } from "../../../src/services/commit/calls.ts";
import { COMMIT_LEVELS } from "../../../src/services/commit/levels.ts";
import { sentWrites } from "../../../src/services/kv/client/sent.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { lowestVersion } from "../../../src/services/kv/signature.ts";
import { fc } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, Host, throwsCode } from "../../kernel/machine/support.ts";

const WAYS = ["compareAndSet", "transact", "commit"] as const;

class Store extends Host {
  constructor(level = 7, machine = kv) {
    super(withSystem([machine]));
    this.machine.begin([
      { name: "kv", version: machine.version },
      { name: SYSTEM_MACHINE, version: level },
    ]);
  }

  /** Sends a conditional write as a client does, and returns the bytes of the reply. */
  write(way: (typeof WAYS)[number], write, session?: string): Uint8Array {
    const check = { key: write.key, version: this.read(write.key)?.version ?? 0 };
    const writes = [{ key: "witness", value: `${this.seqno}` }, write];
    if (way === "commit") {
      const input = { checks: [check], writes: sentWrites(writes) };
      return this.runBytes(encodeCall(SYSTEM_MACHINE, COMMIT_CALL, input, COMMIT_LEVELS.commit), session);
    }
    const { input, version } = lowestVersion(
      way,
      way === "transact" ? { checks: [check], writes } : { ...check, ...write },
    );
    return this.runBytes(encodeCall("kv", way, input, version), session);
  }

  read(key: string) {
    return this.ask("kv", "getWithTtl", key) as { value: string; version: number; expiresInMs?: number } | undefined;
  }
}

test("the machine agrees with a model, across outages and restarts from a snapshot", async () => {
  const step = fc.record({
    name: fc.constantFrom(...WAYS, ...WAYS, "put", "increment", "wait", "end", "outage", "restart"),
    key: fc.constantFrom("a", "b"),
    ttlMs: fc.constantFrom(undefined, undefined, null, 2, 5),
    ephemeral: fc.constantFrom(undefined, undefined, true, false),
    keep: fc.constantFrom(undefined, undefined, true, false),
    neverEarly: fc.constantFrom(undefined, undefined, undefined, true),
    session: fc.constantFrom("1.1", "1.2"),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
      let store = new Store();
      const model = new Map<string, { value: string; left?: number; owner?: string; neverEarly?: boolean }>();
      const pass = (provedMs: number, unprovedMs: number): void => {
        for (const [key, entry] of model) {
          if (entry.left === undefined) continue;
          entry.left -= provedMs + (entry.neverEarly ? 0 : unprovedMs);
          if (entry.left <= 0) model.delete(key);
        }
      };
      for (const [at, { name, key, ttlMs, keep, neverEarly, session, ...rest }] of steps.entries()) {
        const value = `${at}`;
        const ephemeral = name === "compareAndSet" ? undefined : rest.ephemeral;
        const expiry = ttlMs ? { ttlMs, neverEarly } : {};
        if (name === "wait") {
          store.now++;
          pass(1, 0);
        } else if (name === "outage") {
          store.machine.tick(store.context(), { kind: "uptime", uptime: undefined, downtimeMs: 1, unprovedMs: 2 });
          pass(1, 2);
        } else if (name === "restart") {
          store.tick();
          assert.is(
            store.machine.nextDeadline(undefined) ?? Infinity,
            store.now + Math.min(...[...model.values()].map(({ left }) => left ?? Infinity)),
          );
          const { now, seqno } = store;
          store = Object.assign(new Store().restore(drain(store.machine.snapshot())), { now, seqno });
        } else if (name === "end") {
          store.endSession(session);
          for (const [key, { owner }] of model) if (owner === session) model.delete(key);
        } else if (name === "put") {
          store.value("kv", "put", { key, value, ...expiry, ephemeral }, session);
          const owner = ephemeral ? session : undefined;
          model.set(key, { value, left: expiry.ttlMs, owner, neverEarly: expiry.neverEarly });
        } else if (name === "increment") {
          store.value("kv", "increment", { key, ...expiry }, session);
          const old = model.get(key);
          const fresh = old?.left === undefined && { left: expiry.ttlMs, neverEarly: expiry.neverEarly };
          model.set(key, { ...old, value: `${Number(old?.value ?? 0) + 1}`, ...fresh });
        } else {
          const old = model.get(key);
          const isInvalid = (keep && ttlMs === null) || (neverEarly && !ttlMs);
          const losesTtl = old?.left !== undefined && ttlMs === undefined;
          const losesOwner = old?.owner !== undefined && ephemeral === undefined && ttlMs !== null;
          const expected = isInvalid ? "failed" : !keep && (losesTtl || losesOwner) ? "refused" : "ok";
          const witness = store.read("witness");
          const write = { key, value, ttlMs, keep, neverEarly, ...(ephemeral !== undefined && { ephemeral }) };
          assert.is(decodeReply(store.write(name, write, session)).type, expected);
          const kept = keep ? old : undefined;
          const owner = ephemeral === undefined ? kept?.owner : ephemeral ? session : undefined;
          if (expected !== "ok") assert.equal(store.read("witness"), witness);
          else model.set(key, { value, left: ttlMs ?? kept?.left, owner, neverEarly: neverEarly ?? kept?.neverEarly });
        }
        for (const key of ["a", "b"]) {
          const [found, wanted] = [store.read(key), model.get(key)];
          assert.equal([found?.value, found?.expiresInMs], [wanted?.value, wanted?.left]);
        }
      }
    }),
    { numRuns: sample(100, 300) },
  );
});

test("at feature level 5, null makes a key permanent, keep is refused, and logs replay as they ran", () => {
  for (const way of WAYS) {
    const store = new Store(5);
    for (const more of [{ ttlMs: null }, {}]) {
      store.value("kv", "put", { key: "a", value: "old", ttlMs: 5, ephemeral: true });
      const refused = store.write(way, { key: "a", value: "kept", keep: true });
      throwsCode(
        () => outcomeOf(way, refused, true, undefined, CLIENT_SERVICES),
        "InvalidInput",
        /keep: the value fails the "strict_object" check.* may lack this field/,
      );
      assert.is(decodeReply(store.write(way, { key: "a", value: "new", ...more })).type, "ok");
      store.endSession("1.1");
      assert.equal([store.read("a")?.value, store.read("a")?.expiresInMs], ["new", undefined]);
    }
  }
});

test("before feature level 7, put and increment refuse neverEarly with the reason, unless it asks for nothing", () => {
  for (const [name, fields] of Object.entries({ put: { value: "1" }, increment: {} })) {
    const store = new Store(6);
    const send = (neverEarly: boolean | undefined) => {
      const { input, version } = lowestVersion(name, { key: "a", ...fields, ttlMs: 5, neverEarly });
      return outcomeOf(name, store.runBytes(encodeCall("kv", name, input, version)), true, undefined, CLIENT_SERVICES);
    };
    throwsCode(
      () => send(true),
      "InvalidInput",
      /neverEarly: .* the machine that the cluster runs may lack this field/,
    );
    assert.is(store.read("a"), undefined);
    for (const neverEarly of [false, undefined]) send(neverEarly);
    assert.is(store.read("a")?.expiresInMs, 5);
  }
});

test("a machine that extends kv keeps its behaviour at every level", () => {
  const extended = defineMachine({ ...kv, version: 3, previous: kv, commands: { ...kv.commands } }) as never;
  for (const way of WAYS) {
    const store = new Store(6, extended);
    store.value("kv", "put", { key: "a", value: "old", ttlMs: 5 });
    assert.is(decodeReply(store.write(way, { key: "a", value: "new" })).type, "ok");
    assert.is(store.read("a")?.expiresInMs, undefined);
    assert.is(store.run("kv", "deletePrefix", "").type, "ok");
  }
});

test("the nodes refuse an empty prefix and an undefined value from any client, from level 6", () => {
  for (const [level, type] of [
    [5, "ok"],
    [6, "failed"],
  ] as const) {
    const store = new Store(level);
    assert.is(store.run("kv", "deletePrefix", "").type, type);
    assert.is(store.run("kv", "compareAndSet", { key: "a", version: 0, value: undefined }).type, type);
  }
});

test.run();
