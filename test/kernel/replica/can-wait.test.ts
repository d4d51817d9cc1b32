// A command that can wait shares its write with the next command, and is written alone if none comes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Request } from "../../../src/kernel/protocol/client-messages.ts";
import { Stage, visit } from "./stories.ts";

const [URGENT, CAN_WAIT] = [0, 1];

function request(kind: number): Request {
  const session = { vid: 1, seqno: 1 };
  return { type: "request", session, number: 1, acknowledgedThrough: 0, skip: false, body: Uint8Array.of(kind) };
}

/** Sends each command at its time. Returns, for each write, when it began after the first arrival and its size. */
async function writesOf(...commands: (readonly [atMs: number, kind: number])[]): Promise<number[][]> {
  const stage = new Stage();
  const machine = { ...stage.setup.machine(), canWait: (body: Uint8Array) => body[0] === CAN_WAIT };
  stage.setup = { ...stage.setup, machine: () => machine };
  await stage.start();
  const client = await visit(stage);
  const writes: number[][] = [];
  let firstAt: number | undefined;
  let stamped = 0;
  stage.core.answer = ({ type }) => {
    if (type === "client") {
      firstAt ??= stage.clock.now();
      stamped++;
    }
    if (type !== "iterationEnd" || stamped === 0) return [];
    writes.push([stage.clock.now() - firstAt!, stamped]);
    stamped = 0;
    return [{ type: "write", write: writes.length, records: [{ kind: "truncate", seqno: 0 }] }];
  };
  for (const [atMs, kind] of commands) stage.clock.setTimer(atMs, () => client.send(request(kind)));
  await stage.clock.advance(10);
  assert.is(stage.disk.writes.length, writes.length);
  return writes;
}

test("commands that cannot wait are written at once", async () => {
  assert.equal(await writesOf([0, URGENT], [0.5, URGENT]), [
    [0, 1],
    [0.5, 1],
  ]);
});

test("a command that can wait is written with the next one, which does not wait", async () => {
  assert.equal(await writesOf([0, CAN_WAIT], [0.5, URGENT]), [[0.5, 2]]);
  assert.equal(await writesOf([0, URGENT], [0, CAN_WAIT]), [[0, 2]]);
});

test("a command waits for 1 ms at most, and further waiting commands do not extend that", async () => {
  assert.equal(await writesOf([0, CAN_WAIT]), [[1, 1]]);
  assert.equal(await writesOf([0, CAN_WAIT], [0.75, CAN_WAIT], [5, CAN_WAIT]), [
    [1, 2],
    [6, 1],
  ]);
});

test.run();
