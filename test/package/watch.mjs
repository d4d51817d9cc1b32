// The README's sample of `open` under a watch mode, whose command is the arguments. Runs where the tarball is
// installed.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

const [binary, ...flags] = process.argv.slice(2);
const [, sample] = /```ts\n(import \{ open \}.*?)```/s.exec(readFileSync("node_modules/viewstamp/README.md", "utf8"));
const cwd = mkdtempSync("watched-");
writeFileSync(join(cwd, "app.mjs"), sample);

const child = spawn(binary, [...flags, "app.mjs"], { cwd });
const exited = once(child, "exit");
let errors = "";
child.stderr.on("data", (text) => {
  errors += text;
  process.stderr.write(text);
  // The watcher outlives a crash.
  if (/error/i.test(errors)) child.kill();
});

const mailed = new Set();
for await (const line of createInterface({ input: child.stdout })) {
  const [, name] = /mailed (\w+)/.exec(line) ?? [];
  if (name !== undefined) mailed.add(name);
  if (name === "ada") writeFileSync(join(cwd, "app.mjs"), sample.replace('"ada"', '"grace"'));
  if (name === "grace") child.kill();
}
await exited;
assert.deepEqual([...mailed], ["ada", "grace"]);
assert.doesNotMatch(errors, /main thread|error/i);
