// A copy of examples/edge-worker on the packed tarball, in workerd, with the commands of its page.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, rmSync } from "node:fs";
import { delimiter, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { needing, POSIX } from "../harness/needs.ts";
import { until } from "../harness/until.ts";
import { isShownBy } from "../house/samples.ts";
import { readFile } from "../house/source.ts";
import { Project } from "../package/project.ts";
import { root } from "../runtimes.ts";

const [page, guide] = readFile("examples/edge-worker/README.md").split("## Keep the Worker running");
const outputOn = (text: string) => /```text\n(.*?)```/s.exec(text)[1];
const commandsFor = (runtime: string, text: string) =>
  new RegExp(`^\\| ${runtime} \\| \`(.*)\` \\|$`, "m").exec(text)[1].split("` | `");

const project = new Project();
const filter = (path: string) => !/edge-worker.(dist|node_modules)$/.test(path);
cpSync(join(root, "examples/edge-worker"), project.folder, { recursive: true, filter });
project.install(project.tarball());
project.env.PATH += delimiter + join(root, "node_modules/.bin");
const sh = (command: string) => project.run("sh", ["-ec", command]);

/** Runs a server until it is disposed of. The server gets a process group, because `npx` and `bunx` start a child. */
function start(command: string, env = {}) {
  const child = spawn("sh", ["-c", command], { cwd: project.folder, env: { ...project.env, ...env }, detached: true });
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  return {
    async printed(pattern: RegExp): Promise<string> {
      const describe = () => `${pattern} in ${output}`;
      return (await until(describe, () => pattern.exec(output)))[0];
    },
    async [Symbol.asyncDispose]() {
      if (child.exitCode === null) process.kill(-child.pid, "SIGKILL");
      await closed;
    },
  };
}

const ON_A_FREE_PORT = "--socket-addr http=127.0.0.1:0";
const LISTENING = /(?<=Listening on )\S+(?=\n)/;
const onPosix = needing(test, POSIX);

test.before.each(() => rmSync(join(project.folder, "dist"), { recursive: true, force: true }));

for (const runtime of ["Node", "Bun", "Deno"]) {
  onPosix(`no update is lost when the primary is killed, on ${runtime}`, () => {
    const output = sh(commandsFor(runtime, page)[0]);
    const [story] = /^sending.*^the counter.*?\n/ms.exec(output);
    assert.ok(isShownBy(outputOn(page), story), output);
    assert.is.not(/primary (\w) is killed/.exec(story)[1], /primary is now (\w)/.exec(story)[1]);
    const [before, during] = story.match(/\d+(?= subrequests)/g).map(Number);
    assert.ok(before <= 10 && during <= 30, story);
  });

  onPosix(`the guide's commands serve a Worker that takes the lock, on ${runtime}`, async () => {
    const [bundle, startNodes, startWorkerd] = commandsFor(runtime, guide);
    sh(bundle);
    // Deno finds `viewstamp/cli` only through a link to the clone, and this project has the tarball.
    await using nodes = start(`${startNodes.replace("viewstamp/cli", "npm:viewstamp")} --port 0`);
    const VIEWSTAMP_CLUSTER = await nodes.printed(/^a=ws.*(?=\n)/m);
    await using workerd = start(`${startWorkerd} ${ON_A_FREE_PORT}`, { VIEWSTAMP_CLUSTER });
    const answer = await (await fetch(await workerd.printed(LISTENING), { method: "POST" })).text();
    assert.ok(isShownBy(outputOn(guide), `${answer}\n`), answer);
  });
}

onPosix("workerd loads the Worker from the wrangler file", async () => {
  sh("npm run build");
  await using workerd = start(`npx workerd serve wrangler.jsonc ${ON_A_FREE_PORT}`, { VIEWSTAMP_CREDENTIAL: "unused" });
  // The Worker answers a GET without calling the file's placeholder addresses.
  assert.is((await fetch(await workerd.printed(LISTENING))).status, 405);
});

onPosix("the example fails if its requests do not exclude each other", () => {
  const worker = readFile("examples/edge-worker/worker.mjs");
  project.write({ "worker.mjs": worker.replace('request("counter"', "request(crypto.randomUUID()") });
  assert.throws(() => sh("npm start"), /ended with 1:.*the counter is \d+: that is wrong/s);
});

test.run();
