// One connection that holds thousands of sessions and subscriptions, in place of as many clients.
import { once } from "node:events";
import WebSocket from "ws";
import { clientHello } from "../../src/kernel/client/connection/hello.ts";
import { encodeAnswer, encodeCall } from "../../src/kernel/protocol/calls.ts";
import { encodeHello } from "../../src/kernel/protocol/codec/hello-codec.ts";
import { decodeServerFrame, encodeClientFrame } from "../../src/kernel/protocol/codec/wire.ts";
import { fingerprintOf } from "../../src/kernel/protocol/fingerprint.ts";

const BATCH = 512;

export async function rawClient(url: string) {
  const socket = new WebSocket(url);
  await once(socket, "open");
  socket.send(encodeHello(clientHello({ credential: undefined })));
  await once(socket, "message");
  socket.on("error", () => {});
  socket.on("message", (frame) => {
    for (const message of decodeServerFrame(frame)) socket.emit(`answer ${message.xid}`);
  });
  let xid = 0;
  const get = () => encodeCall("kv", "get", `missing/${xid}`);
  const send = async (count: number, make: () => object) => {
    for (let sent = 0; sent < count; sent += BATCH) {
      const batch = Array.from({ length: BATCH }, () => ({ ...make(), xid: ++xid }));
      socket.send(
        encodeClientFrame([...batch, { type: "query", xid: ++xid, consistency: "linearizable", body: get() }]),
      );
      await once(socket, `answer ${xid}`);
    }
  };
  const known = fingerprintOf(encodeAnswer(undefined));
  return {
    openSessions: (count: number) => send(count, () => ({ type: "open", ttlMs: 600_000 })),
    subscribe: (count: number) => send(count, () => ({ type: "subscribe", known, body: get() })),
    close: () => socket.terminate(),
  };
}
