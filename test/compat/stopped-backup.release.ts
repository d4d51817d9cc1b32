// A backup of a stopped directory is a way back: the release that wrote the directory restores it and runs on it.
import { createHash } from "node:crypto";
import { cpSync, mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verifyFile } from "../../src/cli/backup/file.ts";
import { BLOCK_HEAD_BYTES, ID_OFFSET } from "../../src/kernel/storage/blocks.ts";
import { recordGuard } from "../../src/kernel/storage/file/secured.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { bundleFolder } from "../harness/program.ts";
import { viewstamp } from "../scenarios/program-nodes.ts";
import { buildRelease, LAST_RELEASE, RELEASE_NAMES, RELEASES, type ReleaseName, serve, serving } from "./release.ts";
import { restore } from "./upgrades.ts";

/** Of the backups that these releases were seen to restore. A release joins once its own test below has passed. */
const DIGESTS = {
  "0.1.0": "3f22d6d4d23ac103",
  "0.2.0": "5c72c494d14e08d8",
  "0.3.0": "fdd7811db9a28c6d",
  "0.4.0": "21b4073d64822b77",
  "0.5.0": "f63847b5684ff939",
  "0.6.0": "f8d1ef43dcc1a1e5",
  "0.7.0": "b2f2b9c54287c419",
  "0.8.0": "f6d764c4cb6a88bb",
  "0.9.0": "8355496521ea9e3a",
  "0.10.0": "c58b35ff3ac1e4ae",
  "0.11.0": "4632329e11eb955d",
  "0.12.0": "cc31279768d0e4b2",
  "0.13.0": "10c744563bdcd366",
  "0.14.0": "3ec2cb53f6a42cf5",
  "0.15.0": "bdf4d17944ad197e",
};

const scratch = bundleFolder();

async function save(name: ReleaseName, data = join(RELEASES[name].fixture, "a")): Promise<string> {
  const file = join(mkdtempSync(join(scratch, name)), "backup");
  const { code, err } = await viewstamp("snapshot", "save", file, "--data", data);
  assert.is(code, 0, err);
  return file;
}

/** Leaves out the file's random id and its date. */
async function digestOf(file: string): Promise<string> {
  const [bytes, { info, offsets }] = [readFileSync(file), await verifyFile(file)];
  const hash = createHash("sha256").update(bytes.subarray(0, ID_OFFSET));
  hash.update(JSON.stringify({ ...info, savedAt: 0 }));
  for (const offset of offsets) {
    const from = offset + BLOCK_HEAD_BYTES;
    hash.update(bytes.subarray(from, from + bytes.readUInt32BE(offset + 4)));
  }
  return hash.digest("hex").slice(0, 16);
}

test("the backup of an earlier release's stopped directory is the one that it has restored", async () => {
  const found = {};
  for (const name of RELEASE_NAMES)
    if (name !== LAST_RELEASE || name in DIGESTS) found[name] = await digestOf(await save(name));
  assert.equal(found, DIGESTS);
});

test(`${LAST_RELEASE} restores a backup of its stopped directory`, async () => {
  const [{ cli, connect, kv }, folder] = [await buildRelease(LAST_RELEASE), join(scratch, "restored")];
  const urls = { a: `ws://127.0.0.1:${await freePorts(1)}` };
  await restore(cli, await save(LAST_RELEASE), urls, folder);
  const node = serve(cli, "a", urls, folder);
  try {
    await serving(node);
    await using store = await connect({ ...PATIENT_CLIENT, cluster: [urls.a], machine: kv });
    const { entries } = await store.list({ limit: 1000 });
    // The days since the fixture was written count against a TTL.
    const lasts = ({ key }) => !/\/(expiring|lease)$/.test(key);
    const versions = (list) => list.filter(lasts).map(({ key, version }) => [key, version]);
    const expected = JSON.parse(readFileSync(RELEASES[LAST_RELEASE].expected, "utf8"));
    assert.equal(versions(entries), versions(expected.entries));
  } finally {
    node.signal("SIGKILL");
    await node.exited;
  }
});

test(`${LAST_RELEASE} restores a backup that records the need for a secret`, async () => {
  const [{ cli }, data] = [await buildRelease(LAST_RELEASE), join(scratch, "secured")];
  cpSync(join(RELEASES[LAST_RELEASE].fixture, "a"), data, { recursive: true });
  recordGuard(data, { secrets: [], allowAnonymous: false });
  const file = await save(LAST_RELEASE, data);
  assert.ok((await verifyFile(file)).isSecured);
  await restore(cli, file, { a: `ws://127.0.0.1:${await freePorts(1)}` }, join(scratch, "restored-secured"));
});

test.run();
