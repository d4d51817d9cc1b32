// One batch per turn, and nothing leaves before what it promises is durable.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodePeerFrame } from "../../../src/kernel/protocol/codec/wire-peer.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { DRIVER_LIMITS } from "../../../src/kernel/replica/contract.ts";
import type { Effect } from "../../../src/kernel/rsm/events.ts";
import { decodeServerFrame, fetchOf, peerUp, Stage, status, visit } from "./stories.ts";

const record = { kind: "truncate", seqno: 0 } as const;

test("events of one event-loop iteration share one iterationEnd, one write and one frame", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.core.seen.length = 0;
  let write = 0;
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: ++write, records: [record] },
          { type: "send", to: "b", message: fetchOf(write), after: 0 },
        ]
      : [];
  client.ask(1);
  client.ask(2);
  client.ask(3);
  await stage.clock.advance(5);
  assert.equal(
    stage.core.seen.map((event) => event.type).filter((type) => type !== "tick"),
    ["client", "client", "client", "iterationEnd", "durable", "iterationEnd"],
  );
  assert.is(stage.disk.writes.length, 1);
  assert.is(stage.disk.writes[0]?.length, 3);
  assert.is(b.messageFrames().length, 1);
  assert.equal(
    b.messages().map((message) => message.type === "fetch" && message.vid),
    [1, 2, 3],
  );
});

test("a core that waits for nothing gets no iterationEnd, and its messages are still sent", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.core.seen.length = 0;
  stage.core.awaitsIterationEnd = false;
  stage.core.answer = (event) =>
    event.type === "client" ? [{ type: "send", to: "b", message: fetchOf(1), after: 0 }] : [];
  client.ask(1);
  await stage.clock.advance(2);
  assert.equal(
    stage.core.seen.map((event) => event.type).filter((type) => type !== "tick"),
    ["client"],
  );
  assert.is(b.messageFrames().length, 1);
});

test("the effects of iterationEnd leave in the same batch", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.core.answer = (event) => {
    const message = fetchOf(event.type === "iterationEnd" ? 2 : 1);
    return event.type === "client" || event.type === "iterationEnd"
      ? [{ type: "send", to: "b", message, after: 0 }]
      : [];
  };
  client.ask(1);
  await stage.clock.advance(2);
  const [frame] = b.messageFrames();
  assert.equal(
    decodePeerFrame(frame as Uint8Array).map((message) => message.type === "fetch" && message.vid),
    [1, 2],
  );
});

test("a message is held until every write it promises is durable", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.disk.hold = true;
  let write = 0;
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: ++write, records: [record] },
          { type: "send", to: "b", message: fetchOf(write), after: write },
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  client.ask(2);
  await stage.clock.advance(5);
  assert.is(stage.disk.writes.length, 2);
  assert.equal(b.messages(), []);
  stage.disk.release(1);
  await stage.clock.advance(5);
  assert.equal(b.messages(), [fetchOf(1)]);
  assert.equal(stage.core.of("durable"), [{ type: "durable", write: 1 }]);
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(b.messages(), [fetchOf(1), fetchOf(2)]);
});

test("messages held for a hung disk are bounded: their recipient is disconnected and starts over", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.disk.hold = true;
  const many = Array.from({ length: 60_000 }, (_, index) => fetchOf(index));
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          ...many.map((message): Effect => ({ type: "send", to: "b", message, after: 1 })),
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  assert.equal(stage.of("cutOff"), []);
  client.ask(2);
  await stage.clock.advance(5);
  assert.match(stage.of("cutOff")[0]?.reason ?? "", "the disk does not finish a write");
  await stage.clock.advance(600);
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(b.messages(), []);
});

test("answers and cluster info wait for the disk too, also for clients that connect later", async () => {
  const stage = new Stage();
  await stage.start();
  const client = await visit(stage);
  const clusterInfo = {
    type: "news",
    vid: 7,
    clusterId: "c1",
    primary: "b",
    primaryUrl: "fake://b",
    active: true,
    urls: [],
  } as const;
  stage.disk.hold = true;
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          { type: "answer", client: event.client, message: status(1), after: 1 },
          { type: "announce", clusterInfo, after: 1 },
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  const late = await visit(stage);
  assert.equal(
    client.said().map(({ type }) => type),
    ["news"],
  );
  assert.equal(
    late.said().map((message) => message.type === "news" && message.vid),
    [0],
  );
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(
    client.said().map(({ type }) => type),
    ["news", "status", "news"],
  );
  assert.equal(
    late.said().map((message) => message.type === "news" && message.vid),
    [0, 7],
  );
  const latest = await visit(stage);
  assert.equal(
    latest.said().map((message) => message.type === "news" && message.vid),
    [7],
  );
});

test("held messages keep their order, and a message that needs no write is not held", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.disk.hold = true;
  const send = (vid: number, after: number): Effect => ({ type: "send", to: "b", message: fetchOf(vid), after });
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          { type: "write", write: 2, records: [record] },
          send(1, 2),
          send(2, 1),
          send(3, 0),
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  assert.equal(b.messages(), [fetchOf(3)]);
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(b.messages(), [fetchOf(3), fetchOf(1), fetchOf(2)]);
});

test("messages held for a connection are not sent on its successor", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.disk.hold = true;
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          { type: "send", to: "b", message: fetchOf(1), after: 1 },
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  b.drop();
  await stage.clock.advance(20);
  assert.is(stage.core.of("linkUp").length, 2);
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(b.messages(), []);
});

test("a client that has gone gets nothing, and the core is told", async () => {
  const stage = new Stage();
  await stage.start();
  const client = await visit(stage);
  stage.disk.hold = true;
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          { type: "answer", client: event.client, message: status(1), after: 1 },
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(5);
  client.leave();
  await stage.clock.advance(5);
  assert.equal(stage.core.of("clientGone"), [{ type: "clientGone", client: 1 }]);
  stage.disk.release();
  await stage.clock.advance(5);
  assert.equal(
    client.frames
      .slice(1)
      .flatMap(decodeServerFrame)
      .map(({ type }) => type),
    ["news"],
  );
});

test("a write that fails stops the replica and releases nothing", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  stage.disk.writeError = new Error("EIO");
  stage.core.answer = (event) =>
    event.type === "client"
      ? [
          { type: "write", write: 1, records: [record] },
          { type: "send", to: "b", message: fetchOf(1), after: 1 },
        ]
      : [];
  client.ask(1);
  await stage.clock.advance(50);
  assert.equal(b.messages(), []);
  assert.is((await replica.stopped)?.code, "StorageFailed");
  assert.is(stage.of("stopped")[0]?.error?.code, "StorageFailed");
  assert.ok(client.lost);
});

test("a replica stops when another process takes over its data, even with nothing to write", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const client = await visit(stage);
  stage.disk.lose(new ViewstampError("DataInUse", "a later one has it"));
  await stage.clock.advance(50);
  assert.is((await replica.stopped)?.code, "DataInUse");
  assert.ok(client.lost);
});

test("the tap sees each step with its effects", async () => {
  const stage = new Stage();
  const seen: string[] = [];
  stage.setup = {
    ...stage.setup,
    tap: {
      stepped: (core, event, effects) => void seen.push(`${core === stage.core} ${event.type} ${effects.length}`),
    },
  };
  stage.core.answer = (event) =>
    event.type === "tick" ? [{ type: "happened", what: { event: "path", name: "ticked" } }] : [];
  await stage.start();
  assert.equal(seen.slice(0, 2), ["true tick 1", "true iterationEnd 0"]);
  assert.equal(stage.of("path")[0], { event: "path", name: "ticked" });
});

test("time passes in ticks", async () => {
  const stage = new Stage();
  await stage.start();
  await stage.clock.advance(500);
  assert.is(stage.core.of("tick").length, 11);
});

/** A core with so many slices of work, each of which takes `ms`. */
function busy(stage: Stage, slices: number, ms: number): void {
  let left = slices;
  stage.core.answer = (event) => {
    if (event.type !== "client" && event.type !== "continue") return [];
    stage.clock.jump(ms);
    return --left > 0 ? [{ type: "continue" }] : [];
  };
}

function order(stage: Stage): string[] {
  return stage.core.seen.map((event) => event.type).filter((type) => type !== "tick");
}

test("a core with more work continues in the same event-loop iteration while that is short", async () => {
  const stage = new Stage();
  await stage.start();
  const client = await visit(stage);
  stage.core.seen.length = 0;
  busy(stage, 5, 0.5);
  client.ask(1);
  await stage.clock.advance(20);
  assert.equal(order(stage), ["client", "continue", "continue", "continue", "continue", "iterationEnd"]);
});

test("a core with much work yields to the event loop", async () => {
  const stage = new Stage();
  await stage.start();
  const client = await visit(stage);
  stage.core.seen.length = 0;
  busy(stage, 8, 0.4 * DRIVER_LIMITS.sliceMs);
  client.ask(1);
  await stage.clock.advance(100);
  const slices = ["continue", "continue", "continue", "iterationEnd"];
  assert.equal(order(stage), [
    "client",
    "continue",
    "continue",
    "iterationEnd",
    ...slices,
    "continue",
    "continue",
    "iterationEnd",
  ]);
});

test("answers from slices that iterationEnd starts leave in the same batch", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  const client = await visit(stage);
  let turns = 0;
  stage.core.answer = (event) => {
    if (event.type === "iterationEnd" && turns++ === 0) return [{ type: "continue" }];
    return event.type === "continue" ? [{ type: "send", to: "b", message: fetchOf(7), after: 0 }] : [];
  };
  client.ask(1);
  await stage.clock.advance(5);
  assert.equal(
    b.messages().map((message) => message.type === "fetch" && message.vid),
    [7],
  );
});

test.run();
