// The hand-overs that depend on the size of a heap, wait for seconds, or take many steps. takeover.test.ts has the law.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { contactNode } from "../../../src/hosting/host/reach.ts";
import { NODE, needing } from "../../harness/needs.ts";
import { paceClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { root } from "../../runtimes.ts";
import { children, endAll, startMember } from "./members.ts";
import { closeAll, newDirectory, openedHere as opened } from "./support.ts";
import { swelling } from "./swelling-machine.ts";

const secret = generateSecret();

test.after.each(endAll);

needing(test, NODE)("a larger heap gets the node once the owner is short of free quota, and not before", async () => {
  const options = { data: newDirectory(), shared: true };
  const worker = await startMember({ ...options, thread: true }, ["--max-old-space-size=96"]);
  const warnings = [];
  const server = await opened({ ...options, observer: ({ text }) => warnings.push(text) });
  const warningsOfMove = () => warnings.filter((text) => /unable to hold the data.*maxStateBytes/.test(text)).length;
  assert.is(warningsOfMove(), 0);
  assert.is(server.role, "client");
  const put = (app, key) => app.kv.put({ key: `${key}`, value: "x".repeat(60_000) });
  const isShort = async () => {
    const contact = await contactNode(options.data);
    contact.close?.();
    return contact.about?.isShortOfRoom;
  };
  let keys = 0;
  while (server.role === "client" && !(await isShort()))
    await Promise.all(Array.from({ length: 10 }, () => put(server, keys++)));
  assert.ok(keys >= 100, `${keys} keys`);
  await until("the node has moved", () => server.role === "node");
  assert.is(warningsOfMove(), 1);
  await server.close();
  assert.is((await worker()).role, "node");
  // No option lengthens the wait of `open` for a hand-over, in which a slow machine must save and load all this data.
  using _ = paceClock(1 / 10);
  const restarted = await opened(options);
  assert.is(restarted.role, "node");
  await put(restarted, "more");
});

needing(test, NODE)("a process whose heap cannot hold the data says how to raise it", async () => {
  const options = {
    data: newDirectory(),
    machinesUrl: pathToFileURL(join(root, "test/hosting/host/swelling-machine.ts")).href,
  };
  const script = await opened({ ...options, machines: [swelling] });
  await script.machines.swelling.grow(2000);
  await script.close();
  const args = [
    "--max-old-space-size=96",
    "--conditions=viewstamp-source",
    "test/hosting/host/member.ts",
    JSON.stringify(options),
  ];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: root, timeout: HANG_MS });
  assert.match(`${stderr}`, "raise --max-old-space-size");
  assert.is(status, 1);
});

test("a process that cannot open its port gives the node back, and asks again later", async () => {
  const data = newDirectory();
  const occupant = await opened({ data: newDirectory(), listen: 0 });
  const listen = occupant.node.url;
  const script = await opened({ data, shared: true });
  const began = performance.now();
  const server = await startMember({ data, listen, thread: true });
  await until("the need is said", async () => /without this one's port/.test((await server()).warnings.join()));
  await until("the script has the node again", () => script.role === "node");
  const requestsDue = [0, 2000, 17_000, 77_000].filter((ms) => ms <= performance.now() - began).length;
  assert.ok(
    script.events.filter(({ event }) => event === "stopped").length <= requestsDue,
    "it waits before it asks again",
  );
  await occupant.close();
  await until("the port opens", async () => (await server()).url === listen);
});

test("a successor with a secret opens its port, but only a new process brings allowAnonymous back", async () => {
  const options = { data: newDirectory(), listen: 0, secret };
  const worker = await startMember({ ...options, allowAnonymous: true });
  assert.is((await opened({ ...options, shared: true })).role, "node");
  await closeAll();
  const read = async (cluster) => (await opened({ cluster })).kv.get("k");
  await rejection(read((await worker()).url), "Unauthorized");
  const observer = ({ text }) => /is in use; waiting/.test(text) && children.pop().kill("SIGKILL");
  assert.ok(await read((await opened({ ...options, allowAnonymous: true, observer })).node.url));
});

test("overlapping deploys remove the secret in the way that the warning names", async () => {
  const options = { data: newDirectory(), shared: true, listen: 0 };
  await opened({ ...options, secret });
  const worker = await startMember(options);
  await closeAll();
  assert.match((await worker()).warnings.join(), "start once with allowAnonymous");
  const write = async (cluster) => (await opened({ cluster })).kv.put({ key: "a", value: "b" });
  assert.ok(await write((await opened({ ...options, secret, allowAnonymous: true })).node.url));
  await closeAll();
  assert.ok(await write((await worker()).url));
});

test.run();
