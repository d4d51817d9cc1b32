import { test } from "uvu";
import * as assert from "uvu/assert";
import { Channel } from "../../../src/hosting/host/channel.ts";
import type { Connection } from "../../../src/kernel/protocol/transport.ts";

test("frames that a blocked thread has not read count as queued, so that the node can bound them", () => {
  const unread = [];
  const received = [];
  const handler = { opened() {}, closed() {}, received: (frame) => received.push(frame[0]) };
  let accepted: Connection;
  const node = new Channel(
    (message) => unread.push(message),
    (connection) => {
      accepted = connection;
      return handler;
    },
  );
  const application = new Channel((message) => node.receive(message));
  application.dial(handler);
  const sent = Array.from({ length: 100 }, (_, index) => index);
  for (const index of sent) accepted.send(new Uint8Array(10_000).fill(index));
  assert.ok(accepted.queuedBytes > 900_000);
  for (const message of unread) application.receive(message);
  assert.equal([accepted.queuedBytes, received], [0, sent]);
});

test.run();
