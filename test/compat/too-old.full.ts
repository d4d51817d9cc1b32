// Programs of a release that this one cannot work with are refused, and the refusal says which side to upgrade.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, open } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { webSocket } from "../../transports/websocket.ts";
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";
import { buildRelease, serve, serving } from "./release.ts";

const currentCli = join(root, "src/cli/main.ts");
const old = await buildRelease("0.2.0");
const children: Child[] = [];
let folder = "";

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), "viewstamp-too-old-"));
});
test.after.each(async () => {
  for (const child of children) child.signal("SIGKILL");
  await Promise.all(children.splice(0).map(({ exited }) => exited));
  rmSync(folder, { recursive: true, force: true });
});

const urlsOf = async (...ids: string[]) =>
  Object.fromEntries((await freePorts(ids.length)).map((port, at) => [ids[at], `ws://127.0.0.1:${port}`]));

function started(child: Child): Child {
  children.push(child);
  return child;
}

const refusalOf = (opening: Promise<{ close(): Promise<void> }>) =>
  opening.then(
    (client) => client.close(),
    (error) => error,
  );

for (const [title, cli, client, advice] of [
  ["a client of 0.2.0 is told to upgrade", currentCli, old, "upgrade the other side"],
  ["a client of a node of 0.2.0 is told to upgrade the node", old.cli, { connect, kv, webSocket }, "upgrade this node"],
] as const)
  test(title, async () => {
    const urls = await urlsOf("a");
    await serving(started(serve(cli, "a", urls, folder)));
    const options = { cluster: [urls.a], machine: client.kv, transport: client.webSocket() };
    const error = await refusalOf(client.connect(options));
    assert.is(error?.code, "WrongProtocol");
    assert.match(error.message, advice);
  });

test("a node beside one of 0.2.0 logs which of them to upgrade", async () => {
  const urls = await urlsOf("a", "b");
  started(serve(old.cli, "a", urls, folder));
  const isRefusal = ({ event, code }) => event === "rejected" && code === "WrongProtocol";
  const logged = started(serve(currentCli, "b", urls, folder)).waitFor(isRefusal);
  assert.match((await within("the refusal", logged)).text, "upgrade");
});

test("a process is told to upgrade the owner of its shared directory, if that runs 0.12.0", async () => {
  const options = { data: join(folder, "data"), shared: true };
  const program = join(root, "test/compat/rollback-app.ts");
  const dist = pathToFileURL(join((await buildRelease("0.12.0")).cli, "../..")).href;
  const owner = started(new Child("owner", getRuntime("node"), program, [JSON.stringify({ dist, options })]));
  await within(
    "the owner opens",
    owner.waitFor(({ event }) => event === "opened"),
  );
  const error = await refusalOf(open({ ...options, dataWaitMs: 5000 }));
  assert.is(error?.code, "DataInUse");
  assert.match(error.message, "before 0.13.0: upgrade that process");
});

test.run();
