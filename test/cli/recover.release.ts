// `viewstamp recover` where corruption has taken more than the end of the log.
import { execFileSync } from "node:child_process";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { DEFAULT_SKIP, firstView } from "../../src/cli/offline/new-cluster.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../src/kernel/protocol/calls.ts";
import { encodeUpgrade } from "../../src/kernel/protocol/codec/upgrade-body.ts";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { Entry } from "../../src/kernel/protocol/entry.ts";
import { SYSTEM_MACHINE } from "../../src/kernel/protocol/machine-versions.ts";
import type { DurableState } from "../../src/kernel/protocol/storage.ts";
import { ORIGIN } from "../../src/kernel/protocol/view.ts";
import { ReplicatedState } from "../../src/kernel/rsm/state/state.ts";
import { recordGuard } from "../../src/kernel/storage/file/secured.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { GATEWAY_CALL } from "../../src/services/gateway/calls.ts";
import { kv } from "../../src/services/kv/machine.ts";
import notes from "../compat/notes-machine.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { close, commit, open, write, writeChunk } from "../kernel/storage/drive.ts";
import { root } from "../runtimes.ts";
import { entry } from "../testing/simulator/oracle/scene.ts";
import { cleanUp, folder, freeUrl, startNode, viewstamp } from "./support.ts";

const SELF = { id: "a", incarnation: "0123456789abcdef", url: "ws://a:1" };
const KV = [{ name: "kv", version: 1 }];
const LOG = "log-00000001";
const OPENED = entry(1, 1, { kind: "open", session: ORIGIN, number: 0, body: encodeValue(1000) });

function put(seqno: number, key: string): Entry {
  return entry(1, seqno, { number: seqno - 1, body: encodeCall("kv", "put", { key, value: "x" }) });
}

/** A node's data, each record in a block of its own; with a snapshot of all entries if `isSaved`. */
async function dataOf(name: string, entries: readonly Entry[], isSaved = false, origin = KV): Promise<string> {
  const directory = join(folder, name);
  const storage = fileStorage(directory);
  await open(storage);
  await write(storage, { kind: "identity", incarnation: SELF.incarnation, clusterId: name });
  await write(storage, { kind: "machines", origin, promised: [] });
  await write(storage, { kind: "view", view: firstView([SELF], 1) });
  for (const one of entries) await write(storage, { kind: "append", entries: [one] });
  if (isSaved) {
    const state = new ReplicatedState(replicated([kv]));
    for (const one of entries) state.apply(one);
    const writer = storage.writeSnapshot(state.applied);
    const chunks = state.snapshot();
    for (let next = chunks.next(); next.done !== true; next = chunks.next()) await writeChunk(writer, next.value);
    await commit(writer);
    await write(storage, { kind: "base", at: state.applied });
  }
  await close(storage);
  return directory;
}

/** Flips a bit of the first place in the log that has this text. */
function spoil(directory: string, text: string): void {
  const bytes = readFileSync(join(directory, LOG));
  const at = bytes.indexOf(text);
  assert.ok(at > 0, `the log has ${text}`);
  bytes[at]! ^= 1;
  writeFileSync(join(directory, LOG), bytes);
}

async function renewed(directory: string, ...args: string[]): Promise<DurableState> {
  const { code, err } = await viewstamp("recover", directory, "--force", ...args);
  assert.is(code, 0, err);
  const storage = fileStorage(directory);
  const state = await open(storage);
  await close(storage);
  return state;
}

function snapshotIn(directory: string): string {
  const name = readdirSync(directory).find((one) => one.startsWith("snapshot-"));
  return join(directory, name!);
}

const recover = suite("viewstamp recover");

onPacedClock(recover);

recover("never prefers another cluster's snapshot, even at a higher index", async () => {
  const ours = await dataOf("ours", [OPENED, put(2, "of ours")], true);
  const theirs = await dataOf("theirs", [OPENED, put(2, "of theirs"), put(3, "of theirs")], true);
  copyFileSync(snapshotIn(theirs), snapshotIn(ours));
  await renewed(ours);
  const saved = readFileSync(snapshotIn(ours));
  assert.equal([saved.includes("of ours"), saved.includes("of theirs")], [true, false]);
});

recover("prefers its own log to an unreferenced snapshot at the same index", async () => {
  const ours = await dataOf("tied", [OPENED, put(2, "of ours")], true);
  const theirs = await dataOf("rival", [OPENED, put(2, "of theirs")], true);
  writeFileSync(snapshotIn(ours), "rotten");
  copyFileSync(snapshotIn(theirs), join(ours, "snapshot-00000099"));
  await renewed(ours);
  assert.ok(readFileSync(snapshotIn(ours)).includes("of ours"));
});

recover("reports an intact snapshot that the log contradicts, and skips past its index", async () => {
  const stale = await dataOf("stale", [OPENED, put(2, "old")], true);
  const newer = await dataOf("newer", [OPENED, put(2, "new"), put(3, "new"), put(4, "new")], true);
  copyFileSync(join(stale, LOG), join(newer, LOG));
  assert.match((await viewstamp("recover", newer)).err, /snapshot-\d+ was not used: it is an intact snapshot at 1\.4/);
  assert.is((await renewed(newer, "--skip", "10")).base.seqno, 4 + 10);
});

recover("skips the log indexes after the corruption", async () => {
  const later = Array.from({ length: 50 }, (_, index) => put(3 + index, "later"));
  const directory = await dataOf("behind", [OPENED, put(2, "lost"), ...later]);
  spoil(directory, "lost");
  assert.is((await renewed(directory, "--skip", "10")).base.seqno, 52 + 10);
});

recover("skips a newer cluster's log indexes when only an older cluster's quarantined data is intact", async () => {
  const directory = await dataOf("fallen back", [OPENED, put(2, "old")]);
  const old = fileStorage(directory);
  await open(old);
  await new Promise((resolve) => old.setAside("damaged", "fallen back", resolve));
  const storage = fileStorage(directory);
  await open(storage);
  const at = { vid: 2, seqno: 3 * DEFAULT_SKIP };
  const writer = storage.writeSnapshot(at);
  await new Promise((resolve) => writer.commit(resolve));
  await write(storage, { kind: "base", at });
  await close(storage);
  writeFileSync(snapshotIn(directory), "rotten");
  assert.ok((await renewed(directory)).base.seqno >= at.seqno + DEFAULT_SKIP);
});

recover("needs --machines if the record of the machines is corrupt, and stores them", async () => {
  const origin = [...KV, { name: "stock", version: 2 }];
  const added = entry(1, 2, { number: 1, body: encodeCall("stock", "add", 1, 2) });
  const directory = await dataOf("own machine", [OPENED, added], false, origin);
  const contradicted = await viewstamp("recover", directory, "--force", "--skip", "0", "--machines", "stock=1");
  assert.is(contradicted.code, 2);
  assert.match(contradicted.err, 'contradicts the data, whose log begins with "kv" version 1 and "stock" version 2');
  spoil(directory, "origin");
  const refused = await viewstamp("recover", directory, "--force", "--skip", "0");
  assert.is(refused.code, 2);
  assert.match(refused.err, "--machines (the log has calls to stock=2); this build has kv=1,locks=1");
  for (const wrong of ["stock", "stock=0", "stock=1,stock=2"])
    assert.is((await viewstamp("recover", directory, "--force", "--skip", "0", "--machines", wrong)).code, 2, wrong);
  const { machines, entries } = await renewed(directory, "--skip", "0", "--machines", "stock=2,kv=1");
  assert.equal([machines?.origin, entries.length], [origin, 2]);
});

recover("says which machines it has assumed, where the record of them is corrupt", async () => {
  const directory = await dataOf("assumed", [OPENED, put(2, "key")]);
  spoil(directory, "origin");
  const { code, err } = await viewstamp("recover", directory, "--force");
  assert.is(code, 0, err);
  assert.match(err, /assuming "kv" version 1 and "locks" version 1\. .* --machines/);
});

/** What a query answers in the cluster that `recover` makes. */
async function askRecovered(directory: string, args: string[], machine: string, query: string, input: unknown) {
  const url = await freeUrl();
  await renewed(directory, "--url", url, ...args);
  const own = args.includes("--machine") ? [notes] : [];
  const machines = [...builtInMachines, ...own];
  await using _node = await startNode({ id: "a", cluster: { a: url }, machines, storage: fileStorage(directory) });
  await using client = await connect({ cluster: url, machines: [kv, ...own], ...PATIENT_CLIENT });
  return await client[machine][query](input);
}

const CURRENT = [
  { name: "kv", version: 2 },
  { name: "locks", version: 2 },
];
const SYSTEM = { name: SYSTEM_MACHINE, version: 1 };

recover(
  "keeps the writes of newer versions and of the HTTP API, where the record of the machines is lost",
  async () => {
    const counted = encodeCall("kv", "increment", { key: "count" }, 2);
    const overHttp = encodeCall(SYSTEM_MACHINE, GATEWAY_CALL, { type: "call", subject: "", body: counted });
    const cases = [[counted], [overHttp], [overHttp, "--machines", "kv=2,locks=2"]] as const;
    for (const [index, [body, ...args]] of cases.entries()) {
      const entries = [OPENED, put(2, "of version 1"), entry(1, 3, { number: 2, body })];
      const directory = await dataOf(`newer ${index}`, entries, false, [...CURRENT, SYSTEM]);
      spoil(directory, "origin");
      assert.equal(await askRecovered(directory, args, "kv", "get", "count"), { value: "1", version: 3 });
    }
  },
);

recover("replays the log at its own indexes with the machines of --machine", async () => {
  const swapped = encodeCall("kv", "compareAndSet", { key: "key", version: 2, value: "swapped" });
  const noted = encodeCall("notes", "add", "kept");
  const later = [swapped, noted].map((body, index) => entry(1, 3 + index, { number: 2 + index, body }));
  const origin = [...CURRENT, { name: "notes", version: 1 }, SYSTEM];
  const data = (name: string) => dataOf(name, [OPENED, put(2, "key"), ...later], false, origin);
  const directory = await data("with notes");
  assert.match((await viewstamp("recover", directory, "--force")).err, "--machine FILE");
  const args = ["--machine", join(root, "test/compat/notes-machine.ts")];
  assert.equal(await askRecovered(directory, args, "kv", "get", "key"), { value: "swapped", version: 3 });
  assert.equal(await askRecovered(await data("notes too"), args, "notes", "all", undefined), ["kept"]);
});

recover("refuses a log after a snapshot that needs other machines, and changes nothing", async () => {
  const directory = await dataOf("needs notes", [OPENED, put(2, "key")], true);
  const storage = fileStorage(directory);
  await open(storage);
  const from = new ReplicatedState(replicated([kv])).versions;
  const body = encodeUpgrade({ from, to: [...from, { name: "notes", version: 1 }] });
  await write(storage, {
    kind: "append",
    entries: [entry(1, 3, { kind: "upgrade", body, session: ORIGIN, number: 0 })],
  });
  await close(storage);
  const before = readFileSync(join(directory, LOG));
  const { code, err } = await viewstamp("recover", directory, "--force");
  assert.is(code, 2, err);
  assert.match(err, /nothing was changed, because the log cannot be replayed.*--machine FILE/);
  assert.ok(before.equals(readFileSync(join(directory, LOG))));
  assert.is((await viewstamp("recover", directory, "--force", "--skip", "0")).code, 0);
});

needing(recover, POSIX)("is advised with a path that a shell reads as one word", async () => {
  const directory = await dataOf("it's `a`; *", [OPENED, put(2, "spoilt"), put(3, "later")]);
  spoil(directory, "spoilt");
  const { out, err } = await viewstamp("log", "verify", directory);
  const [, word] = /viewstamp recover (.*) to see/.exec(out + err)!;
  assert.is(execFileSync("sh", ["-c", `printf '%s|' ${word}`], { encoding: "utf8" }), `${directory}|`);
});

recover("explains why a machine of the same name does not match", async () => {
  const unknown = entry(1, 2, { number: 1, body: encodeCall("kv", "append", "x") });
  const { code, err } = await viewstamp("recover", await dataOf("namesake", [OPENED, unknown]), "--force");
  assert.is(code, 2);
  assert.match(err, "the log calls no command of the built-in kv");
});

recover("data that required a secret still requires one afterwards", async () => {
  const directory = await dataOf("secured", [OPENED, put(2, "k")]);
  recordGuard(directory, { secrets: [], allowAnonymous: false });
  const url = await freeUrl();
  assert.is((await viewstamp("recover", directory, "--force", "--id", "a", "--url", url)).code, 0);
  const { code, err } = await viewstamp("serve", "--id", "a", "--cluster", `a=${url}`, "--data", directory);
  assert.is(code, 2);
  assert.match(err, "last ran with a secret");
});

recover.after(cleanUp);
recover.run();
