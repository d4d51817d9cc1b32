// Asks one node for a session and listens to what it says, without a client library that would try again.
import * as assert from "uvu/assert";
import type { ServerMessage } from "../../src/kernel/protocol/client-messages.ts";
import { encodeHello } from "../../src/kernel/protocol/codec/hello-codec.ts";
import { decodeServerFrame, encodeClientFrame } from "../../src/kernel/protocol/codec/wire.ts";
import { PROTOCOL_NEWEST, PROTOCOL_OLDEST } from "../../src/kernel/protocol/hello.ts";
import { webSocket } from "../../transports/websocket.ts";
import type { NodeProcess } from "../harness/node-process.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";

const hello = encodeHello({
  protocol: { least: PROTOCOL_OLDEST, newest: PROTOCOL_NEWEST },
  role: "client",
  clusterId: undefined,
  node: undefined,
  machines: [],
  options: undefined,
  authentication: undefined,
});
const open = encodeClientFrame([{ type: "open", xid: 1, ttlMs: 10_000 }]);

/** A write (the opening of a session is one) is declined. A primary says BUSY, once it knows that it is alone. */
export async function refusesWrites(node: NodeProcess): Promise<void> {
  await until(`${node.id} says BUSY`, async () => {
    const answer = await askToWrite(node.url);
    assert.is(answer.type, "declined");
    return ("code" in answer && answer.code === "BUSY") || node.views.at(-1)!.primary !== node.id;
  });
}

function askToWrite(url: string): Promise<ServerMessage> {
  return new Promise((resolve, reject) => {
    let welcomed = false;
    const connection = webSocket({ dialTimeoutMs: HANG_MS }).dial(url, {
      opened: () => connection.send(hello),
      received: (frame) => {
        if (!welcomed) connection.send(open);
        else answered(decodeServerFrame(frame));
        welcomed = true;
      },
      closed: ({ reason }) => reject(new Error(`${url}: ${reason}`)),
    });
    const answered = (messages: readonly ServerMessage[]): void => {
      const answer = messages.find((message) => "xid" in message && message.xid === 1);
      if (answer === undefined) return;
      resolve(answer);
      connection.close("answered");
    };
  });
}
