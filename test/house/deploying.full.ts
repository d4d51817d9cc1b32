// Pastes the shell blocks of the page on deploying into one shell, in order. Only hosts, ports and paths are changed.

import { spawn, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { get } from "node:https";
import { delimiter, dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, needing, POSIX } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";
import { Project } from "../package/project.ts";
import { getRuntime } from "../runtimes.ts";
import { readFile } from "./source.ts";

const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
const PRINTED_PORTS = ["7001", "7002", "7003", "7004", "8443"];

const outputOf = (line: string) => spawnSync("sh", ["-c", `PATH="$PATH:/usr/sbin" ${line} 2>&1`]).stdout?.toString();
const NGINX = equipment("nginx", /^nginx version/.test(outputOf("nginx -v")));
const OPENSSL = equipment("OpenSSL 3", /^OpenSSL [3-9]/.test(outputOf("openssl version")));

const ports = await freePorts(PRINTED_PORTS.length);
const project = new Project();
const textOf = (file: string) => {
  const path = join(project.folder, "cluster", file);
  return existsSync(path) ? readFileSync(path, "utf8") : "";
};

/** The shell blocks under each heading. */
const sections = new Map(
  readFile("docs/operations/deploying.md")
    .replace(new RegExp(PRINTED_PORTS.join("|"), "g"), (port) => `${ports[PRINTED_PORTS.indexOf(port)]}`)
    .replace(/0\.0\.0\.0|(?<=listen )(?=\d)/g, (host) => (host === "" ? "127.0.0.1:" : "127.0.0.1"))
    .split(/^#+ /m)
    .map(
      (text) => [text.split("\n")[0], [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block)] as const,
    )
    .filter(([, blocks]) => blocks.length > 0),
);

/** Blocks that an operator may paste again. */
const REPEATED = ["A secret", "Certificates"].flatMap((heading) => sections.get(heading)).join("");

const [CLEAR_DATA, RESTORE] = sections.get("A restore");

/** A client moves to the primary's own address if it can, so this refuses its connections to all but nginx. */
const FIREWALL = `
  import { Socket } from "node:net";
  const { connect } = Socket.prototype;
  if (process.argv[1]?.endsWith("count.mjs"))
    Socket.prototype.connect = function (options, ...rest) {
      if (Number(options.port) === ${ports.at(-1)}) return connect.call(this, options, ...rest);
      process.nextTick(() => this.destroy(Object.assign(new Error("refused"), { code: "ECONNREFUSED" })));
      return this;
    };`;

function startShell() {
  const bin = join(project.folder, "bin");
  for (const folder of [bin, join(project.folder, "viewstamp")]) mkdirSync(folder);
  copyFileSync(project.tarball(), join(project.folder, "viewstamp", "viewstamp-0.0.0.tgz"));
  for (const name of ["bun", "deno"] as const) symlinkSync(getRuntime(name).command[0]!, join(bin, name));
  symlinkSync("bun", join(bin, "bunx"));
  project.write({ "firewall.mjs": FIREWALL });
  const firewall = pathToFileURL(join(project.folder, "firewall.mjs"));
  // Only the operator's `node` has the firewall: Bun and Deno would read NODE_OPTIONS too.
  const setUp = `node() { exec "${process.execPath}" --import "${firewall}" "$@"; }; set -e; exec 2>&1\n`;
  const env = {
    ...project.env,
    PATH: [bin, dirname(process.execPath), process.env.PATH].join(delimiter),
    npm_config_prefer_offline: "true",
    npm_config_audit: "false",
  };
  const shell = spawn("sh", { cwd: project.folder, env, detached: true, stdio: ["pipe", "pipe", "inherit"] });
  let output = "";
  shell.stdout.on("data", (data) => (output += data));
  shell.stdin.write(setUp);
  const logs = () =>
    ["a", "b", "c", "d", "proxy"].map((id) => `${id}:\n${textOf(`${id}/log`).slice(-1500)}`).join("\n");

  /** Returns what the commands printed. */
  async function run(block: string): Promise<string> {
    const start = output.length;
    const report = () => `${block}\nprinted:\n${output.slice(start)}\n${logs()}`;
    shell.stdin.write(`${block}\necho "block ended with $?"\n`);
    const ending = () => /block ended with (\d+)/.exec(output.slice(start))?.[1] ?? shell.exitCode?.toString();
    assert.is(await until(report, ending), "0", report());
    return output.slice(start);
  }

  /** nginx has left the shell's process group, which holds everything else. */
  function kill(): void {
    for (const pid of [-shell.pid!, Number(textOf("proxy/nginx.pid"))].filter(Boolean))
      spawnSync("sh", ["-c", `kill -s ${pid < 0 ? "KILL" : "TERM"} -- ${pid}`]);
  }

  return { run, kill, report: () => `${output.slice(-3000)}\n${logs()}` };
}

let shell: ReturnType<typeof startShell> | undefined;

async function paste(heading: string): Promise<string> {
  const [[next, blocks]] = sections;
  assert.is(next, heading);
  sections.delete(heading);
  let output = "";
  for (const block of blocks) output += await shell!.run(block);
  return output;
}

const counted = () =>
  [...textOf("counts").matchAll(/^count (\d+), token (\d+)\n/gm)].map(([, count, token]) => ({
    count: Number(count),
    token: BigInt(token),
  }));

async function bothClientsCount(): Promise<void> {
  const before = counted().length;
  await until(shell!.report, () => counted().length >= before + 6);
  await shell!.run("kill -0 $(cat clients)");
}

async function members(): Promise<string[]> {
  const listing = await shell!.run(`viewstamp members list --json --timeout-ms ${HANG_MS}`);
  const { members } = JSON.parse(/^\{.*\}$/ms.exec(listing)![0]);
  return members.flatMap(({ id, role }) => (role === "primary" || role === "backup" ? [id] : [])).sort();
}

const pidsOfNodes = () => ["a", "b", "c"].map((id) => textOf(`${id}/pid`));

needing(
  test,
  POSIX,
  NGINX,
  OPENSSL,
)("clients count through nginx during every step of the page", async () => {
  shell = startShell();
  for (const heading of ["Deploying", "A secret", "Certificates", "Three nodes", "An operator's shell"])
    await paste(heading);
  assert.equal(await members(), ["a", "b", "c"]);
  for (const id of ["a", "b", "c", "proxy"]) {
    await shell.run(`openssl verify -x509_strict -purpose sslserver -CAfile ca.crt ${id}.crt`);
    assert.equal(new X509Certificate(textOf(`${id}.crt`)).keyUsage, [SERVER_AUTH]);
  }
  await paste("nginx in front");
  await bothClientsCount();
  const [dashboard] = await once(get(`https://localhost:${ports.at(-1)}/ui`, { ca: textOf("ca.crt") }), "response");
  assert.is(dashboard.resume().statusCode, 200);
  // Holding the lock makes the counters wait, so that they are listed.
  await shell.run("viewstamp lock counter -- sh -c 'until viewstamp locks | grep \"counter on\"; do :; done'");

  const firstPids = pidsOfNodes();
  const keys = () => ["secret", "ca.key"].map(textOf);
  const firstKeys = keys();
  await shell.run(`${REPEATED}for id in a b c; do on $id 'sh start.sh' || true; done`);
  assert.equal(pidsOfNodes(), firstPids, "a second start keeps the pids of the running nodes");
  assert.equal(keys(), firstKeys, "a second paste keeps the secret and the authority");
  await paste("Restarting nodes in turn");
  assert.ok(pidsOfNodes().every((pid, at) => pid !== firstPids[at]));
  assert.equal(await members(), ["a", "b", "c"]);
  await bothClientsCount();

  const beforeBackup = counted().length;
  await paste("A backup");
  // A count is printed after its write, so the backup may be one ahead of the file.
  const afterBackup = counted().length + 1;
  await bothClientsCount();

  await paste("Replacing a member");
  assert.equal(await members(), ["a", "b", "d"]);
  await bothClientsCount();

  // `a` runs, `b` was stopped, and `d` has crashed and left its pid file.
  await shell.run("stop_clients; on b 'sh stop.sh'; on d 'kill -9 $(cat pid)'");
  await shell.run(CLEAR_DATA);
  await shell.run("test ! -e a/data && test ! -e b/data && test ! -e d/data");

  await shell.run("mv b/data.old.* b/data");
  assert.match(await shell.run(RESTORE), "No client was started");
  assert.is(textOf("a/pid") + textOf("b/pid") + textOf("clients"), "", "old data on one machine prevents the restore");

  await shell.run(CLEAR_DATA);
  assert.match(await shell.run(`(export VIEWSTAMP_CREDENTIAL_FILE=counter.credential\n${RESTORE})`), "No client was");
  assert.ok(textOf("d/pid"), "only `status --verify` has failed, for lack of the admin right");
  assert.is(textOf("clients"), "");

  await paste("A restore");
  await bothClientsCount();
  assert.equal(await members(), ["a", "b", "d"]);
  await paste("Cleaning up");
  assert.equal([...sections.keys()], []);

  const counts = counted();
  const jumps = counts.flatMap(({ count }, at) => (count === (counts[at - 1]?.count ?? 0) + 1 ? [] : [at]));
  assert.is(jumps.length, 1, `only the restore may interrupt the sequence:\n${textOf("counts")}`);
  const [last, first] = counts.slice(jumps[0] - 1);
  assert.ok(beforeBackup < first.count && first.count <= afterBackup + 1, `the count continued at ${first.count}`);
  assert.ok(first.token > last.token);
  assert.ok(counts.every(({ token }, at) => at === 0 || token >= counts[at - 1].token));
});

test.after(() => shell?.kill());

test.run();
