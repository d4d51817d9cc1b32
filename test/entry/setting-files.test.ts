// The law of the files that variables name: `open` reads them as `serve` does, except that a secret file which release
// 0.12.0 accepted gives the same secrets as there.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseSecrets } from "../../src/auth/secrets.ts";
import { readTextFile } from "../../src/cli/text-file.ts";
import { variableOf } from "../../src/protocol/option-checks.ts";
import { environmentSource } from "../../src/setup/app-environment.ts";
import { unlessThrown } from "../../src/util/unless-thrown.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-files-"));
const path = join(folder, "file");
test.after(() => rmSync(folder, { recursive: true }));

const ENCODINGS = {
  "UTF-8": (text) => Buffer.from(text),
  "UTF-8 with a mark": (text) => Buffer.from(`\uFEFF${text}`),
  "UTF-16LE": (text) => Buffer.from(`\uFEFF${text}`, "utf16le"),
  "UTF-16BE": (text) => Buffer.from(`\uFEFF${text}`, "utf16le").swap16(),
  "UTF-16LE without a mark": (text) => Buffer.from(text, "utf16le"),
  "Latin-1": (text) => Buffer.from(text, "latin1"),
};

function* savedForms(lines: string[]) {
  for (const [encoding, encode] of Object.entries(ENCODINGS))
    for (const end of ["\n", "\r\n", "\r", "\r\r\n"])
      for (const text of [lines.join(end), lines.join(end) + end]) {
        const bytes = encode(text);
        writeFileSync(path, bytes);
        yield {
          name: `${JSON.stringify(text)} in ${encoding}`,
          released: bytes.toString(bytes[0] === 0xff ? "utf16le" : "utf8").trimStart(),
          served: unlessThrown(() => readTextFile(path, "the file")),
        };
      }
}

async function readByOpen(setting: string): Promise<string> {
  process.env[variableOf(setting)] = path;
  try {
    return (await environmentSource())(setting)!.read();
  } finally {
    delete process.env[variableOf(setting)];
  }
}

test("a credential or a certificate is read as serve reads it, and as before if serve refuses it", async () => {
  for (const [setting, ...lines] of [
    ["credential-file", "head.body.signature"],
    ["tls-ca", "Zürich", "-----BEGIN CERTIFICATE-----", "MIIB", "-----END CERTIFICATE-----"],
  ])
    for (const { name, released, served } of savedForms(lines))
      assert.is(await readByOpen(setting), served ?? released, name);
});

test("a secret file gives the secrets that it gave before, or else those that serve finds", async () => {
  const [one, two] = ["3d".repeat(32), "4e".repeat(32)];
  const secretsIn = (text) => unlessThrown(() => parseSecrets(text));
  const counts = { gained: 0, kept: 0 };
  for (const lines of [[one], [one, two], ["# prod", one], ["# the secret of Zürich", "", one], [`${one}é`], ["short"]])
    for (const { name, released, served } of savedForms(lines)) {
      const [before, ofServe] = [secretsIn(released), secretsIn(served)];
      assert.equal(secretsIn(await readByOpen("secret-file")), before ?? ofServe, name);
      if (ofServe !== undefined && `${before}` !== `${ofServe}`) counts[before ? "kept" : "gained"]++;
    }
  assert.ok(counts.gained > 0 && counts.kept > 0, "the forms include both kinds of difference");
});

test.run();
