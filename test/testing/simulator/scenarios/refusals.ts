// Asks one node for a session and records its answers, without the client library's retries.
import * as assert from "uvu/assert";
import type { ServerMessage } from "../../../../src/kernel/protocol/client-messages.ts";
import { encodeHello } from "../../../../src/kernel/protocol/codec/hello-codec.ts";
import { decodeServerFrame, encodeClientFrame } from "../../../../src/kernel/protocol/codec/wire.ts";
import { PROTOCOL_NEWEST, PROTOCOL_OLDEST } from "../../../../src/kernel/protocol/hello.ts";
import { Host, type SimProcess } from "../../../../src/testing/simulator/world/process.ts";
import type { Stage } from "./stage.ts";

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

/** A write (the opening of a session is one) is answered BUSY, within the time after which a node must know that. */
export async function refusesWrites(stage: Stage, id: string): Promise<void> {
  const host = new Host(stage.world, `asker ${stage.world.steps}`);
  let answer: ServerMessage | undefined;
  host.start((proc) => ask(stage, proc, stage.node(id).url, (given) => (answer = given)));
  await stage.until(`${id} answers a write`, () => answer !== undefined);
  assert.is(answer?.type, "declined");
  assert.is(answer?.type === "declined" && answer.code, "BUSY");
  host.die("kill");
}

function ask(stage: Stage, proc: SimProcess, url: string, answered: (answer: ServerMessage) => void): void {
  let welcomed = false;
  const connection = stage.cluster.network.transport(proc).dial(url, {
    opened: () => connection.send(hello),
    received: (frame) => {
      if (!welcomed) connection.send(open);
      else for (const message of decodeServerFrame(frame)) if ("xid" in message && message.xid === 1) answered(message);
      welcomed = true;
    },
    closed: ({ reason }) => stage.fail(`${url} closes the connection: ${reason}`),
  });
}
