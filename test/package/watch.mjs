// A program of `open` under a watch mode, whose command is the arguments. Runs where the tarball is installed.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

const [binary, ...flags] = process.argv.slice(2);
const sample = `import { open } from "viewstamp";

const app = await open({ data: "./data" });
app.jobs.work("mail", ({ data }) => "mailed " + data);
const { id } = await app.jobs.add("mail", "ada");
console.log(await app.jobs.result("mail", id));
await app.close();`;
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
