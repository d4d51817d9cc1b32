// A client of wire protocol 1 gets only the messages, codes and fields that its strict decoders know.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RefusalCode, ServerMessage } from "../../../src/protocol/client-messages.ts";
import { VERSION } from "../../../src/protocol/release.ts";
import { helloOfClient, Stage, status, visit } from "../stories.ts";

const session = { vid: 1, seqno: 1 };

function refused(code: RefusalCode): ServerMessage {
  return { type: "requestRefused", session, number: 1, code, outcomeUnknown: false, text: "why" };
}

function declined(code: RefusalCode): ServerMessage {
  return { type: "declined", xid: 1, code, outcomeUnknown: false, text: "why" };
}

async function delivered(newest: number, messages: readonly ServerMessage[]): Promise<ServerMessage[]> {
  const stage = new Stage();
  await stage.start();
  stage.core.answer = (event) =>
    event.type === "client"
      ? messages.map((message) => ({ type: "answer", client: event.client, message, after: 0 }))
      : [];
  const client = await visit(stage, helloOfClient({ protocol: { least: 1, newest } }));
  client.ask(1);
  await stage.clock.advance(5);
  return client.said().slice(1);
}

const NEWER: readonly ServerMessage[] = [
  { type: "thrown", name: "Error", message: "boom" },
  { type: "authenticated", xid: 0, expiresInMs: 1 },
  { type: "sessionTicket", session, ticket: new Uint8Array(1) },
  refused("QUOTA_EXCEEDED"),
  declined("QUOTA_EXCEEDED"),
  refused("FORBIDDEN"),
  declined("UNAUTHORIZED"),
  declined("BUSY"),
];

test("newer messages are left out for protocol 1, and newer codes are replaced", async () => {
  assert.equal(await delivered(1, NEWER), [
    refused("INVALID"),
    declined("OVERLOADED"),
    refused("INVALID"),
    declined("INVALID"),
    declined("BUSY"),
  ]);
});

test("protocol 2 and later clients get them unchanged", async () => {
  assert.equal(await delivered(2, NEWER), NEWER);
  assert.equal(await delivered(3, NEWER), NEWER);
});

test("a status has the newer fields for protocol 2 only", async () => {
  const newer = { ...status(1).status, gauges: [{ name: "kv.keys", value: 3 }], lag: [] };
  assert.equal(await delivered(1, [{ ...status(1), status: newer }]), [status(1)]);
  const gauges = [...newer.gauges, { name: "clients", value: 1, limit: 10_000 }];
  assert.equal(await delivered(2, [{ ...status(1), status: newer }]), [
    {
      ...status(1),
      status: {
        ...newer,
        gauges,
        release: VERSION,
        recent: { snapshotPauseMs: 0, restorePauseMs: 0, diverged: false },
      },
    },
  ]);
});

test.run();
