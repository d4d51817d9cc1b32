// When `open` doubts that a line of the secret's file is meant as a secret.
import { writeFileSync } from "node:fs";
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { completed } from "../../src/host/settings.ts";
import { newDirectory } from "./support.ts";

const BASE64 = `${"Ab+".repeat(14)}c=`;

async function warningsOf(text: string): Promise<string[]> {
  const [file, warnings] = [newDirectory(), []];
  writeFileSync(file, text);
  process.env["VIEWSTAMP_SECRET_FILE"] = file;
  await completed({ data: "unused", observer: (event) => warnings.push(event.text) });
  delete process.env["VIEWSTAMP_SECRET_FILE"];
  return warnings;
}

test("one secret among comments and empty lines draws no warning", async () => {
  for (const text of [`${BASE64}\n`, `# staging\n${BASE64}\n`, `\r\n  # staging\r\n\r\n${BASE64}\r\n# end`])
    assert.equal(await warningsOf(text), [], text);
});

test("a further line that is used as a secret still draws one", async () => {
  const warnings = await warningsOf(`# staging\nthe secret of the staging cluster in Berlin\n${"3d".repeat(32)}\n`);
  assert.is(warnings.length, 1);
  assert.match(warnings[0], "has text in line 2");
});

test.run();
