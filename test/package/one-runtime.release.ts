// On a machine with git and one runtime, the manual's recipe installs the package. Every entry point and the command
// then work, and the user's code type-checks. The install needs the npm registry.
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { libraryEntries, readJson } from "../../scripts/entries.mjs";
import { copyLockServer } from "../examples/lock-server.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { until } from "../harness/until.ts";
import { getRuntime, root, runtimeNames } from "../runtimes.ts";
import { makeRepository } from "./clones.ts";
import { Project } from "./project.ts";

const { version, devDependencies } = readJson("package.json");
const blocksOf = (page: string) =>
  [...readFileSync(join(root, page), "utf8").matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code);
const [, onNode] = blocksOf("README.md");
const [onBun, denoJson, onDeno] = blocksOf("docs/installing.md");
const pinned = (...names: string[]) => names.map((name) => `${name}@${devDependencies[name]}`).join(" ");
/** Some entry points need these optional peers. On Deno, the package brings them along. */
const peers = pinned("@opentelemetry/api", "@verrou/core", "socket.io-adapter");

const RECIPES = {
  node: {
    // The gate has packed the tarball, which the recipe does in parentheses.
    install: `${onNode.replace(/^\(.*\) && /m, "")}npx viewstamp --version`,
    more: `npm install ${peers} ${pinned("typescript", "@types/node")}`,
    check: "npx tsc --noEmit --strict --skipLibCheck --module nodenext --types node user.ts",
    cli: "npx viewstamp",
  },
  bun: { install: onBun, more: `bun init --yes && bun add ${peers}`, check: "bun check", cli: "bunx --bun viewstamp" },
  deno: { install: onDeno, more: "", check: "deno check user.ts", cli: "deno run -A viewstamp/cli" },
};

const ENTRIES = Object.keys(libraryEntries())
  .map((path, index) => `export * as entry${index} from "viewstamp${path.slice(1)}";\n`)
  .join("");
const TYPED = `${ENTRIES}
  import { open } from "viewstamp";
  const app = await open({ data: "./data" });
  // @ts-expect-error: this shows that the types are not \`any\`
  await app.kv.put({ key: 1, value: "one" });`;
const OPEN = `${ENTRIES}
  import { open } from "viewstamp";
  const app = await open({ data: "./data/app" });
  console.log((await app.kv.increment({ key: "runs" })).value + " " + (await app.node.status()).thread);
  await app.close();`;

for (const runtime of runtimeNames) {
  const { install, more, check, cli } = RECIPES[runtime];
  const test = suite(`with only ${runtime}`);
  const project = new Project();
  let example: Awaited<ReturnType<typeof copyLockServer>>;
  const sh = (commands: string, cwd = example.folder) => project.run("/bin/sh", ["-ec", commands], cwd);

  function leaveOnlyTheRuntime(): void {
    const bin = join(project.folder, "bin");
    mkdirSync(bin);
    const link = (name: string, target = sh(`command -v ${name}`).trim()) => symlinkSync(target, join(bin, name));
    const [binary] = getRuntime(runtime).command;
    link(runtime, binary);
    if (runtime === "bun") link("bunx", binary);
    for (const name of ["git", "sh", ...(runtime === "node" ? ["npm", "npx"] : [])]) link(name);
    // Besides the PATH, npm's variables tell Bun where Node is.
    for (const name of Object.keys(project.env))
      if (/^(NODE$|npm_(?!config_registry))/.test(name)) delete project.env[name];
    Object.assign(project.env, { PATH: bin, npm_config_prefer_offline: "true", npm_config_audit: "false" });
  }

  const law = needing(test, POSIX);

  law("the recipe installs the package and its command in a copy of the lock server", async () => {
    example = await copyLockServer(project, runtime);
    const clone = join(project.folder, "viewstamp");
    makeRepository(clone);
    if (runtime === "node") copyFileSync(project.tarball(), join(clone, `viewstamp-${version}.tgz`));
    if (runtime === "deno") example.write("deno.json", denoJson);
    leaveOnlyTheRuntime();
    assert.ok(sh(install).split("\n").includes(version));
  });

  law("a lock survives a kill of the primary, and the command shows the next view", async () => {
    using _ = example;
    const nodes = Object.fromEntries(["a", "b", "c"].map((id) => [id, example.start("server.mjs", id)]));
    const client = example.start("client.mjs", "ada");
    await example.untilPrinted("ada: holding");
    // The command exits with an error while a node is down.
    const statusOf = () => sh(`${cli} status --cluster ${example.addresses} || true`);
    let primary: string;
    const hasAll = () => (primary = /members \w\W+\w\W+\w, primary (\w), serving/.exec(statusOf())?.[1]) !== undefined;
    await until("all three nodes are in the view", hasAll);
    nodes[primary].kill("SIGKILL");
    await nodes[primary].exited();
    client.stdin.write("\n");
    assert.is(await client.exited(), 0);
    await example.untilPrinted("ada: I still hold the lock");
    const status = statusOf();
    assert.match(status, new RegExp(`^view \\d+: members (?!.*\\b${primary}\\b).*, serving$`, "m"));
    assert.match(status, `${runtime} ${getRuntime(runtime).version}`);
  });

  law("every entry point loads, and open runs its node in a thread", () => {
    sh(more);
    example.write("open.mjs", OPEN);
    assert.match(example.run("open.mjs"), /^1 own thread$/m);
  });

  law("the uvu test of the guide on testing passes", () => {
    const guide = readFileSync(join(root, "docs/guides/testing.md"), "utf8");
    example.write("printer.test.mjs", /^\/\/ printer\.test\.mjs.*?(?=^```)/ms.exec(guide)[0]);
    const [, add, run] = new RegExp(`^\\| ${runtime} \\| \`(.*)\` \\| \`(.*)\``, "im").exec(guide);
    assert.match(sh(`${add} && ${run}`), /Passed: +1$/m);
  });

  law("the user's code type-checks", () => {
    example.write("user.ts", TYPED);
    sh(check);
  });

  test.run();
}
