// A directory that is restored from a backup needs a secret exactly if the original did.
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { issueCredential } from "../../mod.ts";
import { saveToStream, verifyFile } from "../../src/cli/backup/file.ts";
import { rejection } from "../harness/rejection.ts";
import { closeAll, clusterOf, newDirectory, openedHere } from "../hosting/host/support.ts";
import { cleanUp, fileWith, folder, PATIENTLY, viewstamp } from "./support.ts";

const secret = "5c".repeat(32);
let made = 0;

async function succeed(...args: string[]): Promise<void> {
  const { code, err } = await viewstamp(...args);
  assert.is(code, 0, err);
}

async function saved(...source: string[]): Promise<string> {
  const file = join(folder, `backup-${++made}`);
  await succeed("snapshot", "save", file, ...source, ...PATIENTLY);
  return file;
}

async function restored(file: string, data = join(folder, `restored-${++made}`)): Promise<string> {
  await succeed("snapshot", "restore", file, "--data", data);
  return data;
}

async function listening(data: string, access = {}) {
  const { a: url } = await clusterOf("a");
  return { url, app: await openedHere({ data, listen: url, ...access }) };
}

async function assertSecured(data: string): Promise<void> {
  assert.match((await rejection(listening(data), "InvalidOptions")).message, "last ran with a secret");
}

async function assertStarts(data: string, access = {}): Promise<void> {
  assert.is((await (await listening(data, access)).app.kv.get("k"))?.value, "v");
  await closeAll();
}

/** One backup by each way to the node. */
async function backupsOf(access: { secret?: string; allowAnonymous?: boolean }) {
  const data = newDirectory();
  const { app, url } = await listening(data, access);
  await app.kv.put({ key: "k", value: "v" });
  const credential = await issueCredential({ secret, subject: "backup", rights: ["admin"] });
  const byAddress = ["--cluster", url, ...(access.secret ? ["--credential-file", fileWith("admin", credential)] : [])];
  const files = [await saved(...byAddress), await saved("--data", data)];
  await closeAll();
  return { data, files: [...files, await saved("--data", data)] };
}

test.after.each(closeAll);
test.after(cleanUp);

test("a restored directory of a secured cluster gets no port without a secret, until allowAnonymous", async () => {
  const { data, files } = await backupsOf({ secret });
  await openedHere({ data });
  const ofScript = await saved("--data", data);
  await closeAll();
  for (const file of [...files, ofScript]) await assertSecured(await restored(file));

  const existing = join(folder, "existing");
  mkdirSync(existing);
  await assertSecured(await restored(ofScript, existing));
  for (const access of [{ secret: "6d".repeat(32) }, { allowAnonymous: true }, {}])
    await assertStarts(existing, access);
});

test("a restored directory of a cluster that admitted anyone starts without a secret", async () => {
  for (const access of [{}, { secret, allowAnonymous: true }]) {
    const { files } = await backupsOf(access);
    for (const file of files) assert.is((await verifyFile(file)).isSecured, false, file);
    await assertStarts(await restored(files[0]));
  }
});

test("a streamed backup records the need for a secret too", async () => {
  for (const isSecured of [true, false]) {
    const parts: Uint8Array[] = [];
    const state = { at: { vid: 1, seqno: 1 }, chunks: 0, clusterId: "c1", machines: [], isSecured };
    await saveToStream(
      (part) => parts.push(part),
      async () => state,
    );
    assert.is((await verifyFile(fileWith("streamed", Buffer.concat(parts)))).isSecured, isSecured);
  }
});

test.run();
