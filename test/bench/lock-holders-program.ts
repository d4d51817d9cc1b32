// The clients of lock-holders.ts. They have the default options.
import { connectLocks } from "../../src/entry/locks.ts";
import { webSocket } from "../../transports/websocket.ts";

const [cluster, count] = process.argv.slice(2);
const dialedAt: number[] = [];
let [begun, lost, lastOpenedAt] = [0, 0, 0];

const transport = webSocket();
const dial = transport.dial.bind(transport);
transport.dial = (url, handler) => {
  dialedAt.push(Date.now());
  const opened = handler.opened.bind(handler);
  handler.opened = () => {
    lastOpenedAt = Date.now();
    opened();
  };
  return dial(url, handler);
};

async function addHolders() {
  while (begun < Number(count)) {
    const name = `${process.pid}/${begun++}`;
    const client = await connectLocks({ cluster: cluster!, transport, onTrouble() {} });
    (await client.acquire(name)).signal.addEventListener("abort", () => lost++);
  }
}

process.on("disconnect", () => process.exit());
await Promise.all(Array.from({ length: 10 }, addHolders));
process.on("message", (killedAt: number) =>
  process.send!({ lost, lastOpenedAt, dials: dialedAt.filter((at) => at >= killedAt).length }),
);
process.send!("ready");
