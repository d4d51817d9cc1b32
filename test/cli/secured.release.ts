// Every client command against a node with a secret and TLS.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../src/entry/locks.ts";
import type { Child } from "../harness/child.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { authority } from "../transports/certificates.ts";
import {
  cleanUp,
  fileWith,
  folder,
  freeUrl,
  PATIENTLY,
  saysOnly,
  serve,
  start,
  viewstamp,
  viewstampWith,
} from "./support.ts";

const secret = "3d".repeat(32);
const secretFile = join(folder, "secret");
const backup = join(folder, "backup");
let node: Child;
let base: Record<string, string> = {};

function install(ca: ReturnType<typeof authority>): string {
  const { cert, key } = ca.issue();
  fileWith("cert.pem", cert);
  fileWith("key.pem", key);
  return ca.pem;
}

const run = (variables: object, ...[command, ...args]: string[]) =>
  viewstampWith({ ...base, ...variables }, command!, ...PATIENTLY, ...args);

async function as(right: string, ...args: string[]) {
  const issued = await viewstamp("credential", "--secret-file", secretFile, "--subject", "ann", "--allow", right);
  return await run({ VIEWSTAMP_CREDENTIAL: issued.out }, ...args);
}

test.before(async () => {
  fileWith("secret", `${secret}\n`);
  const url = (await freeUrl()).replace("ws:", "wss:");
  base = { VIEWSTAMP_CLUSTER: url, VIEWSTAMP_TLS_CA: fileWith("ca.pem", install(authority())) };
  const files = { "secret-file": "secret", "tls-cert": "cert.pem", "tls-key": "key.pem", "tls-ca": "ca.pem" };
  const config = fileWith("node.json", JSON.stringify({ id: "a", cluster: { a: url }, data: "data", ...files }));
  node = start("serve", "--config", config, "--json", "--with-parent");
  await within(
    "the node serves",
    node.waitFor(({ event }) => event === "active"),
  );
});

test("each command exits with 9 without a credential, and works with one", async () => {
  for (const [expected, ...args] of [
    [0, "put", "k", "v"],
    [0, "get", "k"],
    [0, "list"],
    [0, "delete", "k"],
    [0, "status"],
    [0, "members", "list"],
    [0, "members", "lift", "z"],
    [0, "locks"],
    [0, "lock", "door", "--", "true"],
    [0, "elect", "chief", "--", "true"],
    [0, "once", "report", "--for-ms", "60000", "--", "true"],
    [5, "steal", "door"],
    [0, "snapshot", "save", backup],
  ] as const) {
    const refused = await run({}, ...args);
    assert.is(refused.code, 9, `${args.join(" ")}: ${refused.err}`);
    assert.match(refused.out + refused.err, "VIEWSTAMP_CREDENTIAL");
    const { code, err } = await as("admin", ...args);
    assert.is(code, expected, `${args.join(" ")}: ${err}`);
  }
  const health = await run({}, "health");
  assert.is(health.code, 0, health.out);
  assert.not.match(JSON.stringify(node.facts) + node.complaints, secret);
});

test("a missing right is named, and the right to one lock is enough to use it", async () => {
  saysOnly(await as("kv:read:*", "put", "k", "v"), 9, /kv:write:k/);
  for (const command of [["lock"], ["elect"], ["once", "--for-ms", "60000"]]) {
    saysOnly(await as("locks:write:door", ...command, "safe", "--", "true"), 9, /locks:write:safe/);
    assert.is((await as("locks:write:door", ...command, "door", "--", "true")).code, 0);
  }
});

test("status --wait names an untrusted certificate at once, and goes on when it is trusted", async () => {
  const issued = await viewstamp("credential", "--secret-file", secretFile, "--subject", "ann", "--allow", "admin");
  const trust = [
    "--tls-ca",
    fileWith("renewed.pem", authority().pem),
    "--credential-file",
    fileWith("ann", issued.out),
  ];
  const waiting = start("status", "--wait", "--cluster", base["VIEWSTAMP_CLUSTER"]!, ...trust);
  await until("the certificate is named", () =>
    /^viewstamp: waiting: .*certificate is not trusted.*--tls-ca/m.test(waiting.complaints),
  );
  fileWith("renewed.pem", readFileSync(base["VIEWSTAMP_TLS_CA"]!));
  assert.is((await within("the wait ends", waiting.exited)).code, 0);
});

needing(test, POSIX)("a backup and a restored directory are private", async () => {
  const directory = join(folder, "restored");
  const restored = await viewstamp("snapshot", "restore", backup, "--cluster", "a=h:1", "--data", `a=${directory}`);
  assert.is(restored.code, 0, restored.err);
  const modeOf = (path: string): string => (statSync(path).mode & 0o777).toString(8);
  assert.is(modeOf(directory), "700");
  for (const file of [backup, ...readdirSync(directory).map((name) => join(directory, name))])
    assert.is(modeOf(file), "600", file);
});

test("the certificate is verified, and a renewed one is served without a restart", async () => {
  // Only Node is known to trust an intermediate without its root.
  const next = "Bun" in globalThis || "Deno" in globalThis ? authority() : authority().intermediate();
  const trustingNext = () => run({}, "health", "--tls-ca", fileWith("next.pem", next.pem));
  assert.match((await trustingNext()).out, /not ready: .*certificate/i);
  install(next);
  const isServed = async () => node.ended || (await trustingNext()).code === 0;
  await until("the new certificate is served", isServed);
  assert.is((await as("admin", "status", "--tls-ca", join(folder, "next.pem"))).code, 0);
  assert.is((await as("admin", "status")).code, 3);
});

test("status lists the clients that --allow-anonymous admits, and a limit that is reached", async () => {
  const [url] = await serve("--memory", "--secret-file", secretFile, "--allow-anonymous", "--max-sessions", "1");
  await using _locks = await connectLocks({ cluster: url, ...PATIENT_CLIENT });
  const { out } = await viewstamp("status", "--cluster", url, ...PATIENTLY);
  assert.match(out, /a: connected without proof .*client/);
  assert.match(out, "a: sessions is at its limit (1 of 1)");
});

test.after(cleanUp);

test.run();
