// The installed CLI chooses between three builds. They answer alike, and a user's machine meets only one of them.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, LINUX, needing } from "../harness/needs.ts";
import { HANG_MS } from "../harness/within.ts";
import { getRuntime } from "../runtimes.ts";
import { authority } from "../transports/certificates.ts";
import { Project } from "./project.ts";

const project = new Project();
project.installPackage();
const [node, home] = [process.execPath, project.folder];
const installed = join(home, "node_modules/viewstamp");
const [LAUNCHER, SHARED] = ["scripts/viewstamp.js", "dist/cli/main.js"].map((path) => join(installed, path));
const cwd = mkdtempSync(join(home, "cli-"));
const write = (name: string, text: string) => writeFileSync(join(cwd, name), text);

// At exit, a process lists the scripts that it has compiled.
write(
  "preload.cjs",
  `process.on("exit", () => {
    const session = new (require("node:inspector").Session)(), urls = [];
    session.connect();
    session.on("Debugger.scriptParsed", ({ params }) => urls.push(params.url));
    session.post("Debugger.enable");
    session.disconnect();
    require("node:fs").writeFileSync(process.pid + ".loaded", urls.join("\\n"));
  });`,
);
const BUILDS = { client: /dist\/cli\/client\.cjs/, node: /dist\/host\/standalone\//, shared: /dist\/chunk-/ };

function assertLoaded(pid: number, build: keyof typeof BUILDS, what: string): void {
  const loaded = readFileSync(join(cwd, `${pid}.loaded`), "utf8");
  const builds = Object.keys(BUILDS).filter((name) => BUILDS[name].test(loaded));
  assert.equal(builds, [build], what);
}

const argsOf = (program: string, line: string) => ["--require", "./preload.cjs", program, ...line.split(" ")];
const optionsOf = (env: object) => ({ cwd, env: { ...project.env, TMPDIR: cwd, ...env }, timeout: HANG_MS });

function run(line: string, env = {}, program = LAUNCHER) {
  const { pid, status, stdout, stderr } = spawnSync(node, argsOf(program, line), optionsOf(env));
  return { pid, answer: { status, stdout: String(stdout), stderr: String(stderr) } };
}

/** Runs the line on the client's build and on the shared one. */
function assertAlike(line: string, status: number, output: RegExp, env = {}): void {
  const { pid, answer } = run(line, env);
  assert.equal(answer, run(line, env, SHARED).answer, line);
  assert.is(answer.status, status, `${line}: ${answer.stderr}`);
  assert.match(answer.stdout + answer.stderr, output);
  assertLoaded(pid, "client", line);
}

/** Runs a program that logs a node's events, until `use` has ended. Returns its pid. */
async function serving(args: string[], env: object, use: (url: string) => void): Promise<number> {
  const child = spawn(node, args, { ...optionsOf(env), stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  try {
    let url: string;
    for await (const line of createInterface({ input: child.stdout })) {
      const fact = JSON.parse(line);
      if (fact.event === "listening") url = fact.url;
      if (fact.event === "active") break;
    }
    child.stdout.resume();
    use(url);
  } finally {
    child.kill("SIGTERM");
  }
  assert.equal(await exited, [0, null]);
  return child.pid;
}

const serve = (flags: string, scheme = "ws") =>
  argsOf(LAUNCHER, `serve --id a --cluster a=${scheme}://127.0.0.1:0 --memory --json ${flags}`.trim());

write(
  "machine.mjs",
  `import { command, defineMachine, MachineError } from "viewstamp";
  import * as v from "valibot";
  const refuse = command(v.any(), () => { throw new MachineError("REFUSED"); });
  export default defineMachine({ name: "own", version: 1, init: () => ({}), commands: { refuse } });`,
);
write("config.json", '{ "machine": "machine.mjs" }');

for (const [flags, env] of [
  ["--machine machine.mjs", {}],
  ["--machine=machine.mjs", {}],
  ["--config config.json", {}],
  ["--config=config.json", {}],
  ["", { VIEWSTAMP_MACHINE: "machine.mjs" }],
  ["", { VIEWSTAMP_CONFIG: "config.json" }],
] as const) {
  test(`a machine that is named by ${flags || Object.keys(env)} meets one copy of the package`, async () => {
    const call = (url: string) => assert.match(run(`call own.refuse {} --cluster ${url}`).answer.stderr, "REFUSED");
    assertLoaded(await serving(serve(flags), env, call), "shared", "serve");
  });
}

test("each command of the client's build has the same help", () => {
  for (const name of "status health put get delete list call jobs locks lock elect once".split(" "))
    assertAlike(`${name} --help`, 0, new RegExp(`^Usage: viewstamp ${name} `));
});

test("results, errors and exit codes are the same, with TLS and credentials", async () => {
  const ca = authority();
  const { cert, key } = ca.issue();
  for (const [name, text] of Object.entries({ ca: ca.pem, cert, key })) write(`${name}.pem`, text);
  const secret = { VIEWSTAMP_SECRET: run("secret").answer.stdout.trim() };
  const issued = run("credential --subject script --allow kv:write:app/* --allow locks:write:app/*", secret).answer;
  assert.is(issued.status, 0, issued.stderr);
  const pid = await serving(serve("--tls-cert cert.pem --tls-key key.pem --tls-ca ca.pem", "wss"), secret, (url) => {
    const env = { VIEWSTAMP_CLUSTER: url, VIEWSTAMP_TLS_CA: "ca.pem", VIEWSTAMP_CREDENTIAL: issued.stdout.trim() };
    assert.is(run("put app/color green", env).answer.status, 0);
    assertAlike("get app/color", 0, /^green$/, env);
    assertAlike("get app/none", 5, /there is no key/, env);
    assertAlike("get app/color --lokal", 2, /did you mean --local/, env);
    assertAlike("get other", 9, /other/, env);
    assertAlike("get app/color", 9, /credential/, { ...env, VIEWSTAMP_CREDENTIAL: undefined });
    assertAlike("get app/color", 2, /certificate/, { ...env, VIEWSTAMP_TLS_CA: undefined });
    write("child.cjs", "console.log(process.env.VIEWSTAMP_LOCK); process.exitCode = 42;");
    assertAlike("lock app/a -- node child.cjs", 42, /^app\/a\n$/, env);
    assertAlike("lock app/a -- no-such-program", 127, /cannot run/, env);
  });
  assertLoaded(pid, "node", "serve");
});

test("a data directory leads to its application, by flag and by variable", async () => {
  write(
    "app.mjs",
    `import { open } from "viewstamp";
    const app = await open({ data: "data", exitOnStop: true });
    await app.kv.put({ key: "color", value: "red" });
    console.log('{ "event": "active" }');
    setInterval(() => {}, 1000);`,
  );
  await serving(["app.mjs"], {}, () => {
    assertAlike("get color --data data", 0, /^red$/);
    assertAlike("get color", 0, /^red$/, { VIEWSTAMP_DATA: "data" });
    assertAlike("get color --data data --cluster ws://127.0.0.1:0", 2, /cannot be used together/);
    assert.is(run("jobs add mail {} --id first --data data").answer.status, 0);
    assertAlike("jobs list mail --data data --json", 0, /"first"/);
  });
});

test("the compile cache is private, and a command runs where it cannot be written", () => {
  const [writable, missing] = [join(cwd, "writable"), join(cwd, "missing")];
  mkdirSync(writable);
  for (const TMPDIR of [writable, missing]) assertAlike("get --help", 0, /^Usage/, { TMPDIR });
  assert.not.ok(existsSync(missing));
  const isPrivate = (name: string) => (statSync(join(writable, name)).mode & 0o077) === 0;
  assert.equal(readdirSync(writable).map(isPrivate), [true]);
});

/** Runs the launcher as "$@" of a shell script, with a temporary folder of its own. */
function runInShell(script: string, line: string, program = LAUNCHER, before: string[] = []) {
  const TMPDIR = mkdtempSync(join(cwd, "tmp-"));
  const [file, ...args] = [...before, "sh", "-c", script, "sh", node, program, ...line.split(" ")];
  const { status, stdout, stderr } = spawnSync(file, args, { ...optionsOf({ TMPDIR }), encoding: "utf8" });
  return { status, stdout, stderr };
}

const NAMESPACES = equipment("unshare, and the right to use it", spawnSync("unshare", ["-Urm", "true"]).status === 0);
const onDiskOf = (size: string) => `mount -t tmpfs -o size=${size} tmpfs "$TMPDIR"`;

for (const [where, isKept, setUp, ...before] of [
  ["with space to spare", true, onDiskOf("300m"), "unshare", "-Urm"],
  ["on a disk that is nearly full", false, onDiskOf("200m"), "unshare", "-Urm"],
  ["where no byte can be written", false, "ulimit -f 0"],
  ["where only small files can be written", false, "ulimit -f 100"],
  ["where all owners look alike", false, "true", "unshare", "-U"],
  ["without user ids, as on Windows", false, "export NODE_OPTIONS=--import=data:text/javascript,process.geteuid=null"],
] as const) {
  const needs = [LINUX, ...(before.length > 0 ? [NAMESPACES] : [])];
  needing(test, ...needs)(`a command ${isKept ? "keeps its compile cache" : "leaves no file"} ${where}`, () => {
    const script = `${setUp} && "$@" > /dev/null && find "$TMPDIR" -type f`;
    const { status, stdout, stderr } = runInShell(script, "get --help", LAUNCHER, before);
    assert.is(status, 0, stderr);
    assert.is(stdout !== "", isKept, stdout);
  });
}

needing(test, LINUX)("--version fails like any command if its output cannot be written", () => {
  const [launched, shared] = [LAUNCHER, SHARED].map((program) => runInShell('"$@" > /dev/full', "--version", program));
  assert.equal(launched, shared);
  assert.is.not(launched.status, 0);
});

test("--version exits although a preload keeps the process alive", () => {
  write("alive.cjs", "setInterval(() => {}, 1000);");
  assert.is(run("--version", { NODE_OPTIONS: "--require ./alive.cjs" }).answer.status, 0);
});

test("the launcher runs when Bun has minified it into an application that has a CLI of its own", () => {
  mkdirSync(join(cwd, "app/src/cli"), { recursive: true });
  write("app/src/cli/main.ts", 'console.log("the application");');
  const outfile = join(cwd, "app/dist/viewstamp.mjs");
  const args = ["build", LAUNCHER, "--target=node", "--minify", `--outfile=${outfile}`];
  const built = spawnSync(getRuntime("bun").command[0], args, { encoding: "utf8" });
  assert.is(built.status, 0, built.stderr);
  assert.equal(run("get --help", {}, outfile).answer, run("get --help").answer);
});

test.run();
