import { once } from "node:events";
import { hostname } from "node:os";
import { connectLocks, ViewstampError } from "viewstamp/locks";
import { webSocket } from "viewstamp/transports/websocket";
import { cluster } from "./cluster.mjs";

// `viewstamp locks` shows the owner beside each of this client's locks.
const owner = process.argv[2] ?? `${hostname()}/${process.pid}`;
const say = (text) => console.log(`${owner}: ${text}`);
const locks = await connectLocks({ cluster, transport: webSocket(), owner }).catch((error) => {
  say(`I cannot connect: ${error.message}`);
  process.exit(1);
});

// `close` keeps the lock until the callback has ended.
const close = () => locks.close();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, close);

try {
  say(`waiting, as process ${process.pid}`);
  await locks.request("printer", async (lock) => {
    say(`holding, with token ${lock.token}`);
    await once(process.stdin, "data", { signal: lock.signal }); // Your work goes here.
    lock.assertHeld();
    say("I still hold the lock, and release it now");
  });
} catch (error) {
  // A shutdown or an expired session causes a ViewstampError, and a steal causes an AbortError.
  if (!(error instanceof ViewstampError) && error.name !== "AbortError") throw error;
  say(`I give up: ${error.message}`);
  const isShutdown = error.code === "Closed" || error.data?.reason === "closed";
  if (!isShutdown) process.exitCode = 1;
} finally {
  await close();
}
process.exit(); // Reading standard input would keep the process alive.
