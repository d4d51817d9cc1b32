// From the first byte of storage to the end: starting, halting, quarantine, stopping.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { makeEntry } from "../../../src/kernel/protocol/codec/entry-codec.ts";
import { encodeUpgrade } from "../../../src/kernel/protocol/codec/upgrade-body.ts";
import { assert as invariant, ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { VERSION } from "../../../src/kernel/protocol/release.ts";
import { ORIGIN } from "../../../src/kernel/protocol/view.ts";
import type { ReplicaEvent } from "../../../src/kernel/replica/contract.ts";
import { OpenedStorage } from "../../../src/kernel/replica/opened-storage.ts";
import type { ReplicaDriver } from "../../../src/kernel/replica/replica.ts";
import { createDriver, startNode } from "../../../src/kernel/replica/start.ts";
import { rejection } from "../../harness/rejection.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";
import { NOTHING_DURABLE } from "./kit.ts";
import { FakePeer, fetchOf, peerUp, Stage, status, visit } from "./stories.ts";

test("new data gets an incarnation, which is durable before the core starts", async () => {
  const stage = new Stage();
  let ids = 0;
  const first = "0".repeat(16);
  stage.clock.randomId = () => `${ids++}`.padStart(16, "0");
  stage.disk.state = { ...NOTHING_DURABLE, identity: undefined };
  stage.disk.hold = true;
  await stage.start();
  assert.equal(stage.disk.writes, [[{ kind: "identity", incarnation: first, clusterId: undefined }]]);
  assert.is(stage.core.start, undefined);
  stage.disk.release();
  await stage.clock.advance(20);
  assert.is(stage.core.start?.self.incarnation, first);
  assert.equal(stage.core.start?.durable.identity, { incarnation: first, clusterId: undefined });
  assert.is(stage.core.start?.mayBootstrap, true);
  assert.equal(stage.of("listening"), [{ event: "listening", url: "fake://a", release: VERSION }]);
});

test("a node whose data was quarantined is never fresh, and keeps its cluster id", async () => {
  const stage = new Stage();
  stage.disk.state = { ...NOTHING_DURABLE, identity: undefined, setAside: { clusterId: "c1", reason: "rot" } };
  await stage.start();
  assert.is(stage.core.start?.mayBootstrap, false);
  assert.is(stage.core.start?.durable.identity?.clusterId, "c1");
  assert.equal(stage.of("setAside"), [{ event: "setAside", reason: "rot" }]);
});

test("a node with quarantined data gives recovery advice only if no node has a copy", async () => {
  for (const [vid, trouble, missing] of [
    [0, "no copy", "no node that it reaches has a copy"],
    [3, "no copy", "it has not been caught up yet"],
    [3, "", ""],
  ] as const) {
    const stage = new Stage();
    stage.disk.state = { ...NOTHING_DURABLE, setAside: { clusterId: "c1", reason: "rot" } };
    stage.disk.place = "/data/a";
    stage.core.answer = (event) => {
      if (event.type !== "client" || event.message.type !== "askStatus") return [];
      const said = status(event.message.xid);
      const message = { ...said, status: { ...said.status, vid, trouble } };
      return [{ type: "answer", client: event.client, message, after: 0 }];
    };
    await stage.start();
    await stage.clock.advance(10 * stage.setup.options.suspectMs - 100);
    assert.is(stage.of("warning").length, 0);
    await stage.clock.advance(200);
    const texts = stage.of("warning").map((event) => (event as { text: string }).text);
    assert.is(texts.length, trouble === "" ? 0 : 1);
    for (const said of [/\(rot\)/, missing, "/data/a/aside-*", "log verify /data/a", "recover /data/a", "with --force"])
      if (trouble !== "") assert.match(texts[0]!, said);
    assert.is(stage.of("setAside").length, 0, "that was told when it happened");
  }
});

test("the newest snapshot is restored before the core starts", async () => {
  const stage = new Stage();
  stage.disk.chunks = [new Uint8Array([1]), new Uint8Array([2])];
  stage.disk.state = { ...NOTHING_DURABLE, snapshot: { at: { vid: 1, seqno: 9 }, chunks: 2 } };
  stage.restoreMs = 2;
  stage.wakeMs = 5;
  await stage.start();
  assert.equal(
    stage.restored.map(([byte]) => byte),
    [1, 2],
  );
  assert.is(stage.core.start?.restorePauseMs, 2, "the longest pause is known");
  assert.equal(stage.core.of("measured"), [{ type: "measured", work: "restore", ms: 5 }]);
});

test("a start that fails in its last step stops the replica before it closes the storage", async () => {
  const stage = new Stage();
  const failure = new Error("cannot serve");
  let stepsAtClose: string[] | undefined;
  const close = stage.disk.close.bind(stage.disk);
  stage.disk.close = (done) => {
    stepsAtClose ??= stage.core.seen.map(({ type }) => type);
    close(done);
  };
  stage.core.answer = ({ type }) => (type === "stop" ? [{ type: "stopped" }] : []);
  const starting = rejection(
    startNode({
      openDirectory: async () => ({ held: await OpenedStorage.open(stage.disk) }),
      identify: async () => ({ setup: stage.setup, serve: () => Promise.reject(failure) }),
    }),
  );
  await stage.clock.advance(100);
  assert.is(await starting, failure);
  assert.ok(stepsAtClose?.includes("stop"), "the core was told to stop first");
  assert.is(stage.of("stopped").length, 1);
});

test("a node does not start on the data of another, and writes nothing", async () => {
  const member = (id: string, incarnation: string) => ({ id, incarnation, url: `fake://${id}` });
  const [mine, other] = [member("a", "a1"), member("b", "b1")];
  const view = { vid: 3, acceptors: [mine, other], barred: [], invited: [], primary: "b" };
  for (const members of [[mine, other], [other]]) {
    const stage = new Stage();
    stage.disk.state = {
      ...NOTHING_DURABLE,
      identity: { incarnation: "b1", clusterId: "c1" },
      view: { ...view, members },
    };
    const error = await rejection(stage.start(), ViewstampError);
    assert.is(error.code, "InvalidOptions");
    assert.match(error.message, /the data belongs to node "b", but this is node "a"/);
    assert.equal(stage.disk.writes, []);
    const own = new Stage();
    own.disk.state = { ...stage.disk.state, identity: { incarnation: "a1", clusterId: "c1" } };
    await own.start();
    assert.is(own.core.start?.self.incarnation, "a1");
  }
  const barred = new Stage();
  barred.disk.state = { ...NOTHING_DURABLE, view: { ...view, members: [other], acceptors: [other] } };
  await barred.start();
});

test("a build that lacks a version promised in its data does not start, and writes nothing", async () => {
  const stage = new Stage();
  const machines = { origin: [{ name: "kv", version: 1 }], promised: [{ name: "kv", version: 2 }] };
  stage.disk.state = { ...NOTHING_DURABLE, machines };
  const error = await rejection(stage.start(), ViewstampError);
  assert.is(error.code, "WrongMachine");
  assert.match(error.message, /promised .*"kv" version 2.*can run "kv" version 1/);
  assert.equal(stage.disk.writes, []);
});

test("a log that upgrades to versions which the build lacks is a clear error", async () => {
  const stage = new Stage();
  const versions = (version: number) => [{ name: "kv", version }];
  const fields = {
    kind: "upgrade",
    vid: 1,
    seqno: 1,
    time: 0,
    session: ORIGIN,
    number: 0,
    acknowledgedThrough: 0,
  } as const;
  const entry = makeEntry({ ...fields, body: encodeUpgrade({ from: versions(1), to: versions(2) }) });
  stage.disk.state = { ...NOTHING_DURABLE, entries: [entry] };
  const error = await rejection(stage.start(), ViewstampError);
  assert.is(error.code, "WrongMachine");
  assert.match(error.message, /the stored log upgrades to "kv" version 2/);
  const covered = new Stage();
  covered.disk.chunks = [new Uint8Array([1])];
  covered.disk.state = { ...stage.disk.state, snapshot: { at: { vid: 1, seqno: 1 }, chunks: 1 } };
  await covered.start();
});

test("a snapshot of another machine is a clear error", async () => {
  const stage = new Stage();
  stage.disk.chunks = [new Uint8Array([1])];
  stage.disk.state = { ...NOTHING_DURABLE, snapshot: { at: { vid: 1, seqno: 9 }, chunks: 1 } };
  stage.setup = {
    ...stage.setup,
    makeCoreFactory: () => ({
      restore: () => ({
        chunk: () => {
          throw new Error("not mine");
        },
        finish: () => {},
      }),
      createCore: () => stage.core,
    }),
  };
  const error = await rejection(stage.start(), ViewstampError);
  assert.is(error.code, "WrongMachine");
  assert.ok(error.message.includes('"kv" version 1'));
});

test("a bug of ours in a restore is not blamed on the machines", async () => {
  for (const bug of [() => undefined.length, () => invariant(false, "planted")]) {
    for (const part of ["chunk", "finish"]) {
      const stage = new Stage();
      stage.disk.chunks = [new Uint8Array([1])];
      stage.disk.state = { ...NOTHING_DURABLE, snapshot: { at: { vid: 1, seqno: 9 }, chunks: 1 } };
      const restore = () => ({ chunk() {}, finish() {}, [part]: bug });
      stage.setup = { ...stage.setup, makeCoreFactory: () => ({ restore, createCore: () => stage.core }) };
      await rejection(stage.start(), "Internal");
    }
  }
});

test("data that cannot be opened, and an address that is taken, are typed failures that leave nothing behind", async () => {
  const unreadable = new Stage();
  unreadable.disk.openError = new Error("EACCES");
  assert.is((await rejection(unreadable.start(), ViewstampError)).code, "StorageFailed");
  const used = new Stage();
  used.disk.openError = new ViewstampError("DataInUse", "process 7 has it");
  assert.is((await rejection(used.start(), ViewstampError)).code, "DataInUse");
  assert.equal(used.disk.calls, ["open"]);
  const clock = new VirtualClock();
  const first = new Stage(clock);
  await first.start();
  const second = new Stage(clock, first.net);
  assert.is((await rejection(second.start(), ViewstampError)).code, "AddressInUse");
  assert.is(second.disk.calls.at(-1), "close");
});

test("the advertised address defaults to the bound one", async () => {
  const stage = new Stage();
  stage.setup = { ...stage.setup, advertise: undefined };
  await stage.start();
  assert.is(stage.core.start?.self.url, "fake://a");
});

test("a halt ends everything at once: no vote, no reply, no further step", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  const error = new ViewstampError("Diverged", "not deterministic");
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "send", to: "b", message: fetchOf(1), after: 0 },
          { type: "halt", error },
          { type: "send", to: "b", message: fetchOf(2), after: 0 },
        ]
      : [];
  client.ask(1);
  client.ask(2);
  await stage.clock.advance(50);
  assert.is(stage.core.of("client").length, 1);
  assert.equal(b.messages(), []);
  const stopped = await replica.stopped;
  assert.is(stopped, error);
  assert.equal(stage.of("stopped"), [{ event: "stopped", error: { code: "Diverged", text: stopped?.message } }]);
  assert.is(stage.disk.calls.at(-1), "close");
  const steps = stage.core.seen.length;
  await stage.clock.advance(1000);
  assert.is(stage.core.seen.length, steps);
  assert.is((await rejection(replica.status(), ViewstampError)).code, "Closed");
});

test("a core that throws is a bug: the replica stops with Internal", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.core.answer = () => {
    throw new TypeError("x is not a function");
  };
  await stage.clock.advance(100);
  const error = await replica.stopped;
  assert.is(error?.code, "Internal");
  assert.instance(error?.cause, TypeError);
});

test("after quarantining its data a replica restarts its core, at the same address", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const client = await visit(stage);
  stage.core.answer = (event) => (event.type === "client" ? [{ type: "quarantine", reason: "it lacks entry 4" }] : []);
  client.ask(1);
  await stage.clock.advance(50);
  assert.ok(client.lost);
  assert.equal(
    stage.disk.calls.filter((call) => call !== "write"),
    ["open", "setAside", "open"],
  );
  assert.equal(
    stage.lives.map(({ mayBootstrap }) => mayBootstrap),
    [true, false],
  );
  assert.is.not(stage.lives[1]?.self.incarnation, "a1");
  assert.equal(stage.of("setAside"), [{ event: "setAside", reason: "it lacks entry 4" }]);
  assert.is(stage.of("listening").length, 2);
  assert.is(stage.of("stopped").length, 0);
  assert.is(replica.url, "fake://a");
  assert.ok((await visit(stage)).reply().accepted);
});

test("the core restarts only when a slow disk has finished quarantining the data", async () => {
  for (const ends of ["by itself", "by a stop"] as const) {
    const stage = new Stage();
    const replica = await stage.start();
    const setAside = stage.disk.setAside.bind(stage.disk);
    let finish = (): void => {};
    stage.disk.setAside = (reason, clusterId, done) => {
      finish = () => setAside(reason, clusterId, done);
    };
    stage.core.answer = (event) => (event.type === "tick" ? [{ type: "quarantine", reason: "it lacks entry 4" }] : []);
    await stage.clock.advance(10_000);
    assert.equal([stage.disk.calls.filter((call) => call === "open").length, stage.of("stopped").length], [1, 0]);
    if (ends === "by a stop") {
      const stopped = replica.stop();
      await stage.clock.advance(3100);
      await stopped;
      assert.is(stage.of("stopped").length, 1);
    }
    stage.core.answer = () => [];
    finish();
    await stage.clock.advance(50);
    assert.is(stage.disk.calls.filter((call) => call === "open").length, ends === "by itself" ? 2 : 1);
  }
});

test("a graceful stop lets the core hand over, and sends its last messages", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.core.answer = (event) => {
    if (event.type === "client") return [{ type: "stopped" }];
    return event.type === "stop" ? [{ type: "send", to: "b", message: fetchOf(1), after: 0 }] : [];
  };
  const stopping = replica.stop();
  await stage.clock.advance(10);
  assert.equal(b.messages(), [fetchOf(1)]);
  assert.not(client.lost);
  stage.core.answer = (event) =>
    event.type === "client"
      ? [{ type: "answer", client: event.client, message: status(7), after: 0 }, { type: "stopped" }]
      : [];
  client.ask(7);
  await stage.clock.advance(20);
  await stopping;
  assert.equal(client.said().at(-1), {
    ...status(7),
    status: {
      ...status(7).status,
      gauges: [{ name: "clients", value: 1, limit: 10_000 }],
      clock: { ...client.said().at(-1).status.clock, run: "a@1" },
      release: VERSION,
      recent: { snapshotPauseMs: 0, restorePauseMs: 0, diverged: false },
    },
  });
  assert.ok(client.lost);
  assert.equal(stage.of("stopped"), [{ event: "stopped", error: undefined }]);
  assert.is(await replica.stopped, undefined);
});

test("a stop is forced if the core does not finish it", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const stopping = replica.stop();
  await stage.clock.advance(1100);
  await stopping;
  assert.is(stage.core.of("stop").length, 1);
  assert.is(stage.disk.calls.at(-1), "close");
});

test("stopping twice, or after the end, is harmless", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.core.answer = (event) => (event.type === "stop" ? [{ type: "stopped" }] : []);
  const both = [replica.stop(), replica.stop()];
  await stage.clock.advance(20);
  await Promise.all(both);
  await replica.stop();
  await replica.kill();
  assert.is(stage.of("stopped").length, 1);
});

test("a disk that hangs does not hold up the end for ever", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.disk.close = () => {};
  const killed = replica.kill();
  await stage.clock.advance(3100);
  await killed;
  assert.is(stage.of("stopped").length, 1);
});

test("a replica killed while it opens its data does not start later", async () => {
  const stage = new Stage();
  stage.disk.state = { ...NOTHING_DURABLE, identity: undefined };
  stage.disk.hold = true;
  const replica = await stage.start();
  const killed = replica.kill();
  stage.disk.release();
  await stage.clock.advance(50);
  await killed;
  assert.is(stage.core.start, undefined);
  assert.is(stage.of("listening").length, 0);
});

test("a replica killed while it opens its data closes the storage", async () => {
  const stage = new Stage();
  const replica = createDriver(stage.setup, () => {});
  const killed = replica.kill();
  await stage.clock.advance(50);
  await killed;
  assert.equal(stage.disk.calls, ["open", "close"]);
});

test("a storage that was opened ahead is opened again only after a quarantine", async () => {
  const stage = new Stage();
  const opened = new OpenedStorage(stage.disk);
  await stage.clock.advance(5);
  createDriver(stage.setup, () => {}, opened);
  await stage.clock.advance(20);
  assert.equal([stage.disk.calls, stage.lives.length], [["open"], 1]);
  assert.throws(() => opened.durable, /no node has taken its data/);
  stage.core.answer = ({ type }) =>
    type === "tick" && stage.lives.length === 1 ? [{ type: "quarantine", reason: "it lacks entry 4" }] : [];
  await stage.clock.advance(1000);
  assert.equal([stage.disk.calls, stage.lives.length], [["open", "setAside", "open", "write"], 2]);
});

for (const when of ["before", "after"]) {
  test(`a storage that was opened ahead, and is taken over ${when} the start, stops its node`, async () => {
    const stage = new Stage();
    const opened = new OpenedStorage(stage.disk);
    const error = new ViewstampError("DataInUse", "process 7 has it");
    await stage.clock.advance(5);
    if (when === "before") stage.disk.lose(error);
    const replica = createDriver(stage.setup, () => {}, opened);
    await stage.clock.advance(20);
    if (when === "after") stage.disk.lose(error);
    await stage.clock.advance(20);
    assert.is(await replica.stopped, error);
    assert.equal([stage.disk.calls, stage.lives.length], [["open", "close"], when === "before" ? 0 : 1]);
  });
}

test("status asks the core", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.core.answer = (event) =>
    event.type === "client" && event.message.type === "askStatus"
      ? [{ type: "answer", client: event.client, message: status(event.message.xid), after: 0 }]
      : [];
  assert.equal(await replica.status(), {
    ...status(1).status,
    gauges: [{ name: "clients", value: 0, limit: 10_000 }],
    release: VERSION,
    clock: { run: "a@1", monotonicMs: 20, wallMs: 20 },
    recent: { snapshotPauseMs: 0, restorePauseMs: 0, diverged: false },
  });
});

for (const wanted of ["setAside", "rejected"]) {
  test(`a replica that its observer stops on "${wanted}" dials no more peers`, async () => {
    const stage = new Stage();
    const b = await new FakePeer(stage, "b").listen();
    b.reply = () => ({ accepted: false, code: "WrongCluster", text: "no" });
    let isCorrupt = false;
    stage.core.answer = ({ type }) => {
      if (type === "stop") return [{ type: "stopped" }];
      if (type !== "tick" || !isCorrupt) return [];
      isCorrupt = false;
      return [{ type: "quarantine", reason: "damaged" }];
    };
    let replica: ReplicaDriver | undefined;
    const observer = ({ event }: ReplicaEvent): void => void (event === wanted && replica?.stop());
    stage.setup = { ...stage.setup, observer };
    replica = await stage.start();
    isCorrupt = wanted === "setAside";
    let hasStopped = false;
    replica.stopped.then(() => {
      hasStopped = true;
    });
    await stage.clock.advance(3000);
    assert.ok(hasStopped);
    const { length } = stage.net.dials;
    await stage.clock.advance(30_000);
    assert.is(stage.net.dials.length, length);
  });
}

test("an observer that throws stops nothing", async () => {
  const stage = new Stage();
  stage.setup = {
    ...stage.setup,
    observer: () => {
      throw new Error("mine");
    },
  };
  await stage.start();
  await stage.clock.advance(100);
  assert.is(stage.core.of("tick").length > 2, true);
});

test.run();
