// What `snapshot save` does with the temporary files of other saves to the same name.
import { mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { saveToFile, verifyFile } from "../../src/cli/backup/file.ts";
import { cleanUp, folder } from "./support.ts";

/** Resolves once the save has written a chunk. The save then waits for `finish`. */
async function begin(file: string, seqno: number) {
  const [begun, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const copy = async (take) => {
    await take(new Uint8Array(9));
    begun.resolve();
    await resumed.promise;
    return { at: { vid: 1, seqno }, chunks: 1, clusterId: "0123456789abcdef", machines: [] };
  };
  const saved = saveToFile(file, copy, new AbortController().signal);
  await Promise.race([begun.promise, saved]);
  const finish = () => {
    resumed.resolve();
    return saved;
  };
  return { finish };
}

test("a save removes what a killed one to the same file has left, and nothing else", async () => {
  const directory = mkdtempSync(join(folder, "save-"));
  const leftover = "state.backup-0123456789abcdef.tmp";
  const others = [`my-${leftover}`, `${leftover}.old`, leftover.replace(".", "-"), "state.backup.tmp"];
  for (const name of [leftover, ...others]) writeFileSync(join(directory, name), "partial");
  await (await begin(join(directory, "state.backup"), 1)).finish();
  assert.equal(readdirSync(directory).sort(), [...others, "state.backup"].sort());
});

for (const winner of [0, 1])
  test(`of two saves to one file, the first to finish keeps it, and the other is refused: ${winner}`, async () => {
    const directory = mkdtempSync(join(folder, "save-"));
    const file = join(directory, "state.backup");
    const saves = [await begin(file, 0), await begin(file, 1)];
    await saves[winner].finish();
    assert.match(await saves[1 - winner].finish().then(() => "saved", String), "already exists; choose another name");
    assert.is((await verifyFile(file)).info.at.seqno, winner);
    assert.equal(readdirSync(directory), ["state.backup"]);
  });

test.after(cleanUp);
test.run();
