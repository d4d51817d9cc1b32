// One of the processes of owners.full.ts. It logs each call and its outcome, and takes orders on its standard input.
import fs from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const [dist, data, name, thread] = process.argv.slice(2);
const { open } = await import(pathToFileURL(`${dist}/mod.js`));
const { webSocket } = await import(pathToFileURL(`${dist}/transports/websocket.js`));
const log = fs.openSync(`${data}.${name}.log`, "a");
const record = (fact) => fs.writeSync(log, `${JSON.stringify(fact)}\n`);
const say = (text) => fs.writeSync(1, `${text}\n`);
const options = {
  ...{ data, shared: true, sessionTtlMs: 4000, dataWaitMs: 600_000, timeoutMs: 30_000, snapshotEveryEntries: 500 },
  ...(thread === "main" && { transport: webSocket() }),
  onTrouble() {},
};
const app = await open(options);

process.stdin.on("data", (order) => {
  if (`${order}`.includes("close")) app.close({ graceMs: 0 }).then(() => process.exit(0));
  // Opening a FIFO blocks until the test opens its other end.
  else for (let count = 0; count < 8; count++) fs.open(`${data}.fifo`, "r", () => {});
});
process.stdin.on("end", () => process.exit(1));

async function onRegister(id, op, call) {
  // A new register every few seconds keeps each search short. A stale owner lacks it, and shows that too.
  const key = `r${Math.floor(Date.now() / 5000)}`;
  record({ id, key, op, call: Date.now() });
  record({ id, op: { ...op, value: await call(key) }, end: Date.now() + 1 });
}

const loads = {
  get: (id) => onRegister(id, { type: "get" }, async (key) => (await app.kv.get(key))?.value ?? null),
  put: (id) => onRegister(id, { type: "put", value: id }, (key) => app.kv.put({ key, value: id }).then(() => id)),
  keep: (id) => app.kv.put({ key: id, value: "" }).then(() => record({ kept: id })),
  lock: () =>
    app.locks.request("contended", async (lock) => {
      for (const ms of [10, 0]) {
        const heldAt = Date.now();
        lock.assertHeld();
        record({ token: `${lock.token}`, heldAt });
        await sleep(ms);
      }
    }),
};
for (const [what, load] of Object.entries(loads))
  (async () => {
    for (let round = 0; ; round++) {
      await load(`${name}.${what}.${round}`).then(
        () => say(`${what} ${app.role}`),
        (error) => record({ failed: error.code ?? `${error}` }),
      );
      await sleep(Math.random() * 100);
    }
  })();
