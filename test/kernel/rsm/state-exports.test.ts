// Copies of the state for operators: of one moment, confirmed like a read, bounded, and gone with their client.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { movedViewstamp } from "../../../src/cli/offline/relocation.ts";
import type { CoreCluster } from "./core-cluster.ts";
import { answer, answers, open, pathCount, request, start } from "./kit.ts";

/** Asks for all chunks, one after the other. */
function copyAll(
  world: CoreCluster,
  id: string,
  client: number,
): { readonly at: number; readonly chunks: Uint8Array[] } {
  const chunks: Uint8Array[] = [];
  world.client(id, { type: "copy", xid: 1, next: 0 }, client);
  world.run(50);
  for (;;) {
    const copied = answer(world, id, "copied");
    assert.is(copied.index, chunks.length);
    if (copied.isEnd) return { at: copied.at.seqno, chunks };
    chunks.push(copied.body);
    world.client(id, { type: "copy", xid: chunks.length + 1, next: chunks.length }, client);
    world.run(1);
  }
}

test("an export restores to the state at its start", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a");
  for (let number = 1; number <= 3; number++) request(world, "a", session, number);
  world.run(50);
  const before = world.node("a").core.state.hash;
  world.client("a", { type: "copy", xid: 1, next: 0 }, 7);
  world.run(50);
  const first = answer(world, "a", "copied");
  for (let number = 4; number <= 9; number++) request(world, "a", session, number);
  world.run(50);
  world.client("a", { type: "copy", xid: 2, next: 1 }, 7);
  world.run(1);
  assert.equal(answer(world, "a", "copied").at, first.at, "it stays as it was");

  const { at, chunks } = copyAll(world, "a", 8);
  assert.is(at, world.node("a").core.state.applied.seqno);
  assert.ok(at > first.at.seqno && world.node("a").core.state.hash !== before);
  const other = start(["x"]).node("x").core.state;
  const restoration = other.restore(world.node("a").core.state.applied);
  for (const chunk of chunks) restoration.chunk(chunk);
  restoration.finish();
  assert.is(other.hash, world.node("a").core.state.hash);
  assert.is(pathCount(world, "a", "copyBegun"), 2);
});

test("an export starts only at a primary that a majority confirms", () => {
  const world = start(["a", "b", "c"]);
  world.client("b", { type: "copy", xid: 3, next: 0 });
  world.run(50);
  assert.equal([answer(world, "b", "declined").code, answers(world, "b", "copied").length], ["NOTPRIMARY", 0]);
  world.kill("b");
  world.kill("c");
  world.client("a", { type: "copy", xid: 4, next: 0 });
  world.run(3000);
  assert.equal([answer(world, "a", "declined").code, answers(world, "a", "copied").length], ["BUSY", 0]);
});

test("an export serves only its next chunk, and only to its own client", () => {
  const world = start(["a"]);
  world.client("a", { type: "copy", xid: 1, next: 0 }, 7);
  world.run(50);
  const refused = (client: number, next: number): string => {
    world.client("a", { type: "copy", xid: 9, next }, client);
    world.run(1);
    return answer(world, "a", "declined").text;
  };
  assert.match(refused(8, 1), "chunk 1 is not the next chunk");
  assert.match(refused(7, 3), "chunk 3 is not the next chunk");
  world.step("a", { type: "clientGone", client: 7 });
  assert.match(refused(7, 1), "chunk 1 is not the next chunk");
});

test("the number of concurrent exports is limited", () => {
  const world = start(["a"]);
  for (let client = 1; client <= 5; client++) world.client("a", { type: "copy", xid: client, next: 0 }, client);
  world.run(50);
  assert.is(answers(world, "a", "copied").length, 4);
  assert.is(answer(world, "a", "declined").code, "OVERLOADED");
  world.step("a", { type: "clientGone", client: 1 });
  world.client("a", { type: "copy", xid: 6, next: 0 }, 5);
  world.run(50);
  assert.is(answers(world, "a", "copied").length, 5);
});

test("no export starts for a client that has disconnected", () => {
  const world = start(["a", "b", "c"]);
  for (let client = 1; client <= 4; client++) {
    world.client("a", { type: "copy", xid: client, next: 0 }, client);
    world.step("a", { type: "clientGone", client });
  }
  world.run(50);
  assert.is(pathCount(world, "a", "copyBegun"), 0);
  assert.ok(copyAll(world, "a", 5).chunks.length > 0);
});

test("a moved state is never at the origin", () => {
  const skip = 2 ** 32;
  assert.equal(movedViewstamp({ vid: 0, seqno: 0 }, skip), { vid: 1, seqno: skip });
  assert.equal(movedViewstamp({ vid: 0, seqno: 0 }, 0), { vid: 1, seqno: 1 }, "no learner takes a snapshot of place 0");
});

test.run();
