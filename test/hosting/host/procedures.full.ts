// Law: each procedure of the manual works as written on instances of `open`, while bystanders keep their locks, their
// watches and their calls. Every process is a bystander until the procedure stops it: the instances, a client, and a
// process that shares the directory of `c` without any option of its own.
import { execFile } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { buildCheckout, buildRelease, LAST_RELEASE, type Release } from "../../compat/release.ts";
import { Child } from "../../harness/child.ts";
import { rejection } from "../../harness/rejection.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { authority } from "../../transports/certificates.ts";
import { closeAll, clusterOf, newDirectory, opened } from "./support.ts";

const IDS = ["a", "b", "c"];
const current = await buildCheckout();
const running = new Map<string, Child>();
let directories: Record<string, string>;
let starts = 0;

async function start(name: string, options: object, release: Release = current): Promise<void> {
  const child = new Child(name, getRuntime("node"), join(root, "test/hosting/host/instance.mjs"));
  running.set(name, child);
  const library = pathToFileURL(join(dirname(release.cli), "../mod.js")).href;
  child.say({ library, key: `${name}-${++starts}/`, options });
  await assertUndisturbed(name);
}

async function startInstance(id: string, options: object, release?: Release): Promise<void> {
  directories[id] ??= newDirectory();
  await start(id, { id, data: directories[id], suspectMs: 3000, ...options }, release);
}

const startSharer = (options = {}, release?: Release) =>
  start("sharer", { data: directories["c"], shared: true, ...options }, release);

async function assertUndisturbed(...names: string[]): Promise<void> {
  for (const name of names.length > 0 ? names : running.keys()) {
    const child = running.get(name)!;
    const reported = child.waitFor(({ event }) => event === "report", child.facts.length);
    child.say({});
    const { role, failures } = await within(`${name} reports`, reported).catch((error) => {
      throw new Error(`${error.message}\n${child.complaints}`);
    });
    assert.equal([name, role, failures], [name, name in directories ? "node" : "client", []], `${name}: ${failures}`);
  }
}

async function stop(name: string, signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
  await assertUndisturbed(name);
  const child = running.get(name)!;
  running.delete(name);
  child.signal(signal);
  const { code } = await within(`${name} exits`, child.exited);
  assert.is(code, signal === "SIGTERM" ? 0 : null, child.complaints);
}

/** Runs a command with the directory of an instance, and fails unless it exits with 0. */
async function operator(id: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, VIEWSTAMP_TLS_CA: caFile };
  const command = [current.cli, ...args, "--data", directories[id]];
  return (await promisify(execFile)(process.execPath, command, { env })).stdout;
}

const waitUntilHealthy = (id: string) => operator(id, "status", "--wait", "--timeout-ms", `${HANG_MS}`);

async function membersAt(id: string): Promise<string[]> {
  const { nodes } = JSON.parse(await operator(id, "status", "--json"));
  return nodes.flatMap(({ status }) => (status?.id === id ? status.members.map((member) => member.id) : [])).sort();
}

async function restart(id: string, options: object, release?: Release): Promise<void> {
  await stop(id);
  await startInstance(id, { create: false, ...options }, release);
  await waitUntilHealthy(id);
  await assertUndisturbed();
}

async function restartInTurn(options: object, ids = IDS, release?: Release): Promise<void> {
  for (const id of ids) {
    await waitUntilHealthy(id);
    await restart(id, options, release);
  }
}

async function startCluster(options: object, release?: Release): Promise<void> {
  await Promise.all(IDS.map((id) => startInstance(id, options, release)));
  await waitUntilHealthy("a");
}

const credentialFor = (secret: string) => issueCredential({ secret, subject: "client", rights: ["admin"] });
const assertRefused = async (options: object) => rejection((await opened(options)).kv.get("k"), "Unauthorized");

const issuer = authority();
const caFile = `${newDirectory()}.crt`;
writeFileSync(caFile, issuer.pem);

test.before.each(() => {
  directories = {};
});

test.after.each(async () => {
  for (const child of running.values()) child.signal("SIGKILL");
  await Promise.all([...running.values()].map(({ exited }) => exited));
  running.clear();
  await closeAll();
});

test("secure a running cluster", async () => {
  const [cluster, secret] = [await clusterOf(...IDS), generateSecret()];
  await startCluster({ cluster });
  // Step 2 may come first.
  await start("client", { cluster, credential: await credentialFor(secret) });
  await startSharer();
  await start("forgotten", { cluster });

  await restartInTurn({ cluster, secret, allowAnonymous: true });
  assert.match(await operator("a", "status"), "connected without proof");
  await stop("forgotten");
  await stop("sharer");
  await startSharer();
  assert.not.match(await operator("a", "status"), "connected without proof");
  await restartInTurn({ cluster, secret });
  await assertRefused({ cluster });
});

test("turn on TLS", async () => {
  const [plain, secret, ca] = [await clusterOf(...IDS), generateSecret(), issuer.pem];
  const secure = Object.fromEntries(IDS.map((id) => [id, plain[id].replace("ws:", "wss:")]));
  await startCluster({ cluster: plain, secret, tls: { ca } });
  await start("client", { cluster: plain, secret, tls: { ca } });
  await startSharer({ tls: { ca } });

  const cluster = { ...plain };
  for (const id of IDS) {
    cluster[id] = secure[id];
    await restart(id, { cluster, secret, tls: { ca, ...issuer.issue() } });
  }
  await start("both", { cluster: [...Object.values(plain), ...Object.values(secure)], secret, tls: { ca } });
  await start("secure", { cluster: secure, secret, tls: { ca } });
  for (const id of IDS) {
    await operator("c", "primary", "move", id);
    await assertUndisturbed();
  }
});

// With `a`, the last instance and its sharer must get into a node that has only the new secret. With `c`, the sharer
// first meets such a node while no process can lend it a credential.
for (const primary of ["a", "c"])
  test(`rotate the secret, with ${primary} as the primary before the last restart`, async () => {
    const [cluster, old, fresh] = [await clusterOf(...IDS), generateSecret(), generateSecret()];
    await startCluster({ cluster, secret: old });
    await start("client", { cluster, secret: [old, fresh] });
    await startSharer();

    await restartInTurn({ cluster, secret: [old, fresh] });
    await operator("c", "primary", "move", "c");
    await restartInTurn({ cluster, secret: fresh }, ["a", "b"]);
    await operator("c", "primary", "move", primary);
    await assertUndisturbed();
    await waitUntilHealthy("c");
    // A node that stops gracefully still lends credentials while it hands over.
    await stop("c", primary === "c" ? "SIGKILL" : "SIGTERM");
    await assertUndisturbed();
    await startInstance("c", { cluster, secret: fresh });
    await waitUntilHealthy("c");
    await assertUndisturbed();
    await assertRefused({ cluster, secret: old });
  });

test("replace a dead node, under its own id and then under a new one", async () => {
  const [{ d, ...cluster }, secret] = [await clusterOf(...IDS, "d"), generateSecret()];
  await startCluster({ cluster, secret });
  await start("client", { cluster, secret });
  await startSharer();
  const lose = async (id: string): Promise<void> => {
    await operator("c", "primary", "move", id);
    await stop(id, "SIGKILL");
    rmSync(directories[id], { recursive: true });
    await assertUndisturbed();
  };

  await lose("a");
  await startInstance("a", { cluster, secret });
  await waitUntilHealthy("c");

  await lose("b");
  await operator("c", "members", "remove", "b");
  await operator("c", "members", "add", "d", d);
  const replaced = { a: cluster.a, c: cluster.c, d };
  await startInstance("d", { cluster: replaced, secret });
  await waitUntilHealthy("c");
  assert.equal(await membersAt("c"), ["a", "c", "d"]);
  await operator("c", "primary", "move", "d");
  await assertUndisturbed();
  await restartInTurn({ cluster: replaced, secret }, ["c"]);
});

test("grow from three nodes to five, which survive the loss of two", async () => {
  const [{ d, e, ...cluster }, secret] = [await clusterOf(...IDS, "d", "e"), generateSecret()];
  await startCluster({ cluster, secret });
  await start("client", { cluster, secret });
  await startSharer();

  const grown = { ...cluster };
  for (const [id, url] of Object.entries({ d, e })) {
    await operator("c", "members", "add", id, url);
    grown[id] = url;
    await startInstance(id, { cluster: grown, secret });
    await waitUntilHealthy("c");
    await assertUndisturbed();
  }
  assert.equal(await membersAt("c"), [...IDS, "d", "e"]);
  await operator("c", "primary", "move", "e");
  for (const id of ["a", "b"]) await stop(id, "SIGKILL");
  await assertUndisturbed();
});

test(`upgrade from ${LAST_RELEASE}, and roll back`, async () => {
  const [cluster, secret, release] = [await clusterOf(...IDS), generateSecret(), await buildRelease(LAST_RELEASE)];
  await startCluster({ cluster, secret }, release);
  await start("client", { cluster, secret }, release);
  await startSharer({}, release);
  await start("new sharer", { data: directories["a"], shared: true });

  await operator("a", "snapshot", "save", newDirectory());
  await restartInTurn({ cluster, secret });
  await start("new client", { cluster, secret });
  await restartInTurn({ cluster, secret }, IDS, release);
});

test.run();
