// One process loads both the `import` and the `require` build, and passes values from one to the other.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const paths = Object.keys(require("viewstamp/package.json").exports).filter((path) => path !== "./package.json");
const builds = { import: {}, require: {} };
for (const path of paths) {
  const name = `viewstamp${path.slice(1)}`;
  const [imported, required] = [await import(name), require(name)];
  assert.deepEqual(Object.keys(required).sort(), Object.keys(imported).sort(), name);
  Object.assign(builds.import, imported);
  Object.assign(builds.require, required);
}
assert.notEqual(builds.import.ViewstampError, builds.require.ViewstampError, "the builds are separate copies");

assert.equal(builds.import.ViewstampError.name, "ViewstampError");

/** `user` defines the machine and the storage; `host` runs the node and the client. */
async function mix(user, host) {
  const v = require("valibot");
  const refuse = () => {
    throw new user.MachineError("REFUSED", { by: "user" });
  };
  const machine = user.defineMachine({
    name: "mixed",
    version: 1,
    init: () => ({}),
    commands: { refuse: user.command(v.undefined(), refuse) },
  });
  const replica = await host.startReplica({
    id: "a",
    cluster: { a: "ws://127.0.0.1:0" },
    machines: [machine, user.kv, user.locks],
    storage: user.fileStorage(mkdtempSync("data-")),
    transport: user.webSocket(),
  });
  const cluster = [replica.url];
  const client = await host.connect({ cluster, machines: [machine, user.kv], transport: host.webSocket() });
  await assert.rejects(
    client.mixed.refuse(),
    (error) => error instanceof user.MachineError && error.code === "REFUSED",
  );
  await assert.rejects(client.kv.put(1), (error) => error instanceof user.ViewstampError);
  await client.kv.put({ key: "k", value: "v" });
  assert.ok(new user.VersionedMap() instanceof host.VersionedMap);

  const locks = await host.connectLocks({ cluster });
  const fence = user.fence();
  const older = await locks.request("a", (lock) => ({ name: lock.name, token: lock.token }));
  await locks.request("a", { steal: true }, (lock) => fence.check("row", lock));
  assert.throws(
    () => fence.check("row", older),
    (error) => error instanceof host.ViewstampError && error.code === "Fenced",
  );
  await Promise.all([locks.close(), client.close()]);
  await replica.stop();
}

await mix(builds.import, builds.require);
await mix(builds.require, builds.import);

// The first build's signal listener shuts down the handles of both.
const events = [];
for (const { open } of [await import("viewstamp"), require("viewstamp")]) {
  const app = await open({ data: mkdtempSync("data-"), exitOnStop: () => events.push("stop serving") });
  await new Promise((holding) =>
    app.locks.request("a", async ({ signal }) => {
      holding();
      await once(signal, "abort");
      const { held } = await app.locks.query({ names: ["a"] });
      events.push(`${held.length} held, ${await app.kv.get("k").catch(({ code }) => code)}`);
    }),
  );
}
assert.equal(process.listenerCount("SIGTERM"), 1);
process.on("exit", () => {
  // During a shutdown, a failed assertion would be caught.
  if (events.join("; ") !== "stop serving; stop serving; 1 held, Closed; 1 held, Closed") process.exitCode = 1;
  console.log(process.exitCode ? events : "the two builds work together");
});
process.emit("SIGTERM");
