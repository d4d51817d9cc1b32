// Follows the README, getting started and the machine's tutorial on the packed tarball: saves each file, makes each
// edit, and pastes each shell block into one shell. Only ports and timeouts are changed.
import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { needing, POSIX } from "../harness/needs.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";
import { Project } from "../package/project.ts";
import { edited } from "./samples.ts";
import { readFile } from "./source.ts";

const PRINTED_PORTS = ["7001", "7002", "7003", "8080", "8081", "8082", "8083"];
const project = new Project();
project.installPackage("valibot", "preact", "esbuild");

async function follow(page: string) {
  const ports = await freePorts(PRINTED_PORTS.length);
  const port = (printed: string) => `${ports[PRINTED_PORTS.indexOf(printed)]}`;
  const sections = readFile(page)
    .replace(new RegExp(PRINTED_PORTS.join("|"), "g"), port)
    .replace(/(?:open|connectLocks)\(\{/g, `$& ...${JSON.stringify(PATIENT_CLIENT)},`)
    .replace(/^npx viewstamp call/gm, `$& --timeout-ms ${HANG_MS}`)
    .split(/^## /m)
    .slice(1);
  const cwd = join(project.folder, page.replaceAll(/\W/g, "-"));
  mkdirSync(cwd);
  symlinkSync(join(project.folder, "node_modules"), join(cwd, "node_modules"));
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  const shell = spawn("sh", { cwd, env: project.env, detached: true, stdio: ["pipe", "pipe", "inherit"] });
  let output = "";
  shell.stdout.on("data", (data) => (output += data));
  shell.stdin.write("set -e; exec 2>&1\n");

  /** Returns what was printed until the commands ended. */
  async function run(commands: string): Promise<string> {
    const start = output.length;
    shell.stdin.write(`${commands}\necho "block ended"\n`);
    const report = () => `${commands}\nafter:\n${output}`;
    await until(report, () => output.includes("block ended", start) || shell.exitCode !== null);
    assert.is(shell.exitCode, null, report());
    return output.slice(start);
  }

  return {
    run,
    web: `http://127.0.0.1:${port("8080")}`,
    /** Does what the sections say, up to the one with this heading. Returns what their shell blocks printed. */
    async through(heading: string): Promise<string> {
      const count = sections.findIndex((section) => section.startsWith(`${heading}\n`)) + 1;
      assert.ok(count, heading);
      const text = sections.splice(0, count).join("");
      let printed = "";
      for (const [, language, code] of text.matchAll(/^```(\w+)\n(.*?)^```$/gms)) {
        const name = /^ ?\/\/ (\S+)/.exec(code)?.[1];
        const path = name && join(cwd, name);
        if (path) writeFileSync(path, language === "diff" ? edited(readFileSync(path, "utf8"), code) : code);
        else if (language === "sh" && !code.startsWith("npm ")) printed += await run(code);
      }
      return printed;
    },
    [Symbol.dispose]: () => void process.kill(-shell.pid, "SIGKILL"),
  };
}

const law = needing(test, POSIX);

law("the README's counter goes on counting, and its lock's token grows when the primary is killed", async () => {
  using reader = await follow("README.md");
  await reader.through("A replicated machine");
  for (const count of [2, 4]) assert.match(await reader.run("node counter.mts"), new RegExp(`^${count}$`, "m"));
  const tokens = (await reader.through("A lock server cluster")).match(/(?<=fencing token )\d+/g).map(BigInt);
  assert.ok(tokens.length === 2 && tokens[1] > tokens[0], tokens.join());
});

law("getting started keeps its seats and its lock through a restart, growth and a kill of the primary", async () => {
  using reader = await follow("docs/getting-started.md");
  await reader.through("One node");
  const tested = await reader.run("node --test");
  assert.match(tested, "pass 1");
  assert.not.match(tested, "Error");

  const statusOf = async (path: string, method: string) => (await fetch(reader.web + path, { method })).status;
  for (const status of [201, 409]) {
    await reader.run("node server.mjs &");
    await until("the server listens", () => statusOf("/", "GET").catch(() => undefined));
    assert.is(await statusOf("/favicon.ico", "GET"), 404);
    assert.is(await statusOf("/seats/C3", "GET"), 404);
    assert.is(await statusOf("/seats/A1", "POST"), status);
    await reader.run("kill $!; wait $!");
  }

  assert.match(await reader.through("Three nodes on one computer"), "201 Created");
  const shown = /```text\n(.*?)```/s.exec(readFile("docs/getting-started.md"))[1];
  const printed = await reader.through("Take a lock, and kill the primary");
  for (const line of shown.trim().split("\n")) assert.match(printed, line);
});

law("the tutorial's auction serves its page on three nodes, and keeps its bid through the deploy", async () => {
  using reader = await follow("docs/tutorials/own-machine.md");
  await reader.through("Show it in a browser");
  const script = await until("the site listens", () => fetch(`${reader.web}/page.js`).catch(() => undefined));
  assert.match(await script.text(), "You cannot bid on your own lot.");
  assert.match(await reader.through("Deploy the change"), /"coins": ?120\b.*"lamp"/s);
});

test.run();
