// However the package gets into a project, each runtime that this way allows finds the files that it needs, and
// installing it changes no tracked file of the clone. ways.ts has the table. The tools come from the npm registry.
//
//   node test/package/ways.full.ts [--rows=REGEX] [--one-build] [--commit=REVISION]
//
// With --one-build, the ways that would run the build themselves get a copy too. --commit tests a release in place of
// the working tree, and needs that release's tarball in VIEWSTAMP_TARBALL.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { parseArgs } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { killAll, runCommand } from "../gate/process.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { getRuntime, root } from "../runtimes.ts";
import { changedFiles, clone, copyDependencies, makeRepository, replaceBuild } from "./clones.ts";
import { Project } from "./project.ts";
import { BUNDLERS, COMMANDS, TARBALLS, WAYS, type Way } from "./ways.ts";

const { values: options } = parseArgs({
  options: { rows: { type: "string", default: "" }, "one-build": { type: "boolean" }, commit: { type: "string" } },
});
if (options.commit !== undefined) assert.ok(process.env.VIEWSTAMP_TARBALL, "--commit needs VIEWSTAMP_TARBALL");

const home = new Project();
const at = (...path: string[]) => join(home.folder, ...path);
const readJson = (...path: string[]) => JSON.parse(readFileSync(at(...path), "utf8"));
const stops: (() => unknown)[] = [];
let cluster: string;

/** Unlike `Project.run`, this lets the servers of this process answer meanwhile. */
async function sh(line: string, cwd: string, more = {}): Promise<string> {
  const env = { ...home.env, ...more };
  const { code, output } = await runCommand(["/bin/sh", "-ec", line], { cwd, env, limitMs: 600_000 });
  if (code !== 0) throw new Error(`${line} ended with ${code}:\n${output}`);
  return output;
}

function installTools(): void {
  home.write({ "tools/package.json": { private: true } });
  home.install("--prefix=tools", "pnpm@12", "@yarnpkg/cli-dist@4", "@vercel/ncc@0.45", "miniflare@5");
  mkdirSync(at("bin"));
  for (const name of ["node", "bun", "deno"] as const) symlinkSync(getRuntime(name).command[0], at("bin", name));
  symlinkSync(join(root, "node_modules/typescript-7/bin/tsc"), at("bin/tsc"));
  symlinkSync(join(root, "node_modules/.bin/esbuild"), at("bin/esbuild"));
  // The variables of an npm script around this program would pass for those of each install.
  for (const name of Object.keys(process.env))
    if (/^(INIT_CWD$|npm_(?!config_registry))/.test(name)) for (const env of [process.env, home.env]) delete env[name];
  Object.assign(home.env, {
    PATH: [at("bin"), at("tools/node_modules/.bin"), process.env.PATH].join(delimiter),
    TARBALLS: at("tarballs"),
    BUN_INSTALL: at("cache/bun"),
    DENO_DIR: at("cache/deno"),
    PNPM_HOME: at("cache/pnpm"),
    YARN_GLOBAL_FOLDER: at("cache/yarn"),
    YARN_NPM_REGISTRY_SERVER: home.run("npm", ["config", "get", "registry"]).trim(),
    YARN_ENABLE_TELEMETRY: "0",
    npm_config_prefer_offline: "true",
    npm_config_audit: "false",
  });
}

/** `real` is the package's repository. In `copying`, the build is a copy of the packed one. */
function makeRepositories(): void {
  home.run("tar", ["-xzf", home.tarball()]);
  copyDependencies(at("package"));
  makeRepository(at("real"), options.commit);
  clone(at("real"), at("copying"));
  replaceBuild(at("copying"), at("package/dist"));
  home.env.BIN = readJson("real/package.json").bin.viewstamp;
}

async function startServers(): Promise<void> {
  const serve = ["serve", "--id", "a", "--cluster", "a=ws://127.0.0.1:0", "--memory", "--origins", "*", "--json"];
  const node = await home.start(["package/dist/entry/cli.js", ...serve], /"(ws:[^"]+:[1-9]\d*)"/);
  cluster = node.match[1];
  await sh(`node package/dist/entry/cli.js put color green --cluster ${cluster}`, home.folder);

  const [port] = await freePorts(1);
  const daemon = [`--port=${port}`, "--listen=127.0.0.1", "--export-all", "--verbose", home.folder];
  const git = spawn(join(home.run("git", ["--exec-path"]).trim(), "git-daemon"), daemon);
  stops.push(node.stop, () => git.kill());
  await once(git.stderr, "data");
  home.env.GIT_SERVER = `git://127.0.0.1:${port}`;

  const files = createServer(({ url }, response) =>
    readFile(at("real", new URL(url, "file:///").pathname)).then(
      (source) => response.setHeader("content-type", "application/typescript").end(source),
      () => response.writeHead(404).end(),
    ),
  );
  await once(files.listen(0, "127.0.0.1"), "listening");
  stops.push(() => files.close());
  const { imports, exports } = readJson("real/deno.json");
  const served = ([name, path]) => [name, new URL(path, `http://127.0.0.1:${files.address().port}`).href];
  const names = Object.entries({ ...imports, ...(exports["./cli"] && { "viewstamp/cli": exports["./cli"] }) });
  home.write({ "served.json": { imports: Object.fromEntries(names.map(served)) } });
}

function makeClone(folder: string, way: Pick<Way, "clone" | "builds">): void {
  clone(at(way.builds && !options["one-build"] ? "real" : "copying"), folder);
  if (way.clone === "fresh") return;
  cpSync(at("package/dist"), join(folder, "dist"), { recursive: true });
  copyDependencies(folder);
}

const takeLock = () => `async function takeLock() {
  const locks = await connectLocks({ cluster: ["${cluster}"] });
  try { return await locks.request("a", () => "granted"); } finally { await locks.close(); }
}`;

function programs(): Record<string, string | object> {
  const strict = { strict: true, noEmit: true, skipLibCheck: true, target: "esnext" };
  const config = (more) => ({ compilerOptions: { ...strict, ...more }, files: ["../user.mts"] });
  const forBun = { module: "preserve", customConditions: ["bun"] };
  const nodeTypes = { types: ["node"], typeRoots: [join(root, "node_modules/@types")] };
  return {
    "use.mjs": `import { open } from "viewstamp"; import { connectLocks } from "viewstamp/locks"; ${takeLock()}
      const app = await open({ data: process.argv[2], listen: 0 });
      await app.kv.put({ key: "k", value: "v" });
      console.log((await app.node.status()).thread + ", " + (await takeLock()));
      await app.close();`,
    "user.mts": `import { open } from "viewstamp"; export { connectLocks } from "viewstamp/locks";
      const app = await open({ data: "./data" });
      // @ts-expect-error: this shows that the types are not \`any\`
      await app.kv.put({ key: 1, value: "one" });`,
    "node/tsconfig.json": config({ module: "nodenext", types: [] }),
    "bun/tsconfig.json": config({ ...forBun, types: [] }),
    "sources/tsconfig.json": config({ ...forBun, ...nodeTypes, allowImportingTsExtensions: true }),
    "locks.js": `import { connectLocks } from "viewstamp/locks"; ${takeLock()}
      export default { fetch: async () => new Response(await takeLock()) };`,
    "edge.js": `import { edgeClient } from "viewstamp/edge";
      const { locks } = edgeClient({ cluster: ["${cluster}"] });
      export default { fetch: async () => new Response(await locks.request("b", () => "granted")) };`,
  };
}

async function answerOfWorker(file: string): Promise<string> {
  const { Miniflare, convertV4MiniflareOptions } = createRequire(at("tools/package.json"))("miniflare");
  // Given a `script`, Miniflare refuses the computed `import()` in a bundle of the sources. workerd accepts it.
  const modules = [{ type: "ESModule", path: "worker.js", contents: readFileSync(file, "utf8") }];
  const worker = new Miniflare(convertV4MiniflareOptions({ modules, compatibilityDate: "2025-01-01", cf: false }));
  try {
    return await (await worker.dispatchFetch("http://localhost/")).text();
  } finally {
    await worker.dispose();
  }
}

/** A cell of the table. Its line lets one compare the results of two commits. */
function cell(title: string, body: () => Promise<void>): void {
  needing(test, POSIX)(title, async () => {
    await body().catch((error) => {
      console.log(`fails: ${title}\n${error.message}`);
      throw error;
    });
    console.log(`works: ${title}`);
  });
}

/** cross-spawn is CommonJS, so a bundle that is an ES module needs `require`. */
const REQUIRE = `--banner:js='const require = (await import("node:module")).createRequire(import.meta.url);'`;

function testPacking(name: string, { pack, ...way }): void {
  cell(`${name}: changes no tracked file`, async () => {
    const file = name.replaceAll(" ", "_");
    makeClone(at(file), way);
    await sh(`${pack} && mkdir -p "$TARBALLS" && mv viewstamp-*.tgz "$TARBALLS/${file}.tgz"`, at(file));
    assert.is(changedFiles(at(file)), "");
  });
}

function testWay(name: string, way: Way): void {
  const folder = name.replace(/\W+/g, "-");
  const [project, CLONE] = [at(folder, "project"), at(folder, "viewstamp")];
  const run = (line: string) => sh(line, project, { CLONE });
  const assertCommand = async (cli: string) =>
    assert.match(await run(`${cli} get color --cluster ${cluster}`), /^green$/m);

  cell(`${name}: installs, and changes no tracked file`, async () => {
    makeClone(CLONE, way);
    const yarnrc = `nodeLinker: node-modules\napprovedGitRepositories: ["${home.env.GIT_SERVER}/**"]`;
    const files = { ...programs(), ...(way.files ?? { "package.json": { private: true }, ".yarnrc.yml": yarnrc }) };
    for (const [file, content] of Object.entries(files)) home.write({ [`${folder}/project/${file}`]: content });
    await run(way.install);
    assert.is(changedFiles(CLONE), "");
    // On Bun the command runs the sources if they are there. A user's machine must import that same copy.
    const installed = `${folder}/project/node_modules/viewstamp`;
    if (options.commit === undefined && way.runtimes.includes("bun"))
      assert.is(existsSync(at(installed, "src")), "bun" in readJson(installed, "package.json").exports["."]);
  });

  for (const runtime of way.runtimes) {
    const commands = { ...COMMANDS[runtime], ...way.commands };
    cell(`${name}: open and a lock client on ${runtime}`, async () =>
      assert.match(await run(`${commands.run} use.mjs data-${runtime}`), /^own thread, granted$/m),
    );
    cell(`${name}: the command on ${runtime}`, () => assertCommand(commands.cli));
    if (runtime !== way.uncheckedOn) cell(`${name}: types on ${runtime}`, async () => void (await run(commands.check)));
  }

  for (const [bundler, flags] of Object.entries(way.bundlers ?? {}))
    for (const entry of ["locks", "edge"])
      cell(`${name}: viewstamp/${entry} by ${bundler}, in workerd`, async () => {
        await run(`rm -f out.js && ${BUNDLERS[bundler]} ${flags} ${entry}.js`);
        assert.is(await answerOfWorker(join(project, "out.js")), "granted");
      });

  for (const [index, entry] of (way.bundledCommands ?? []).entries()) {
    // Outside the project, a bundle can load nothing but itself.
    const [input, output] = [`node_modules/viewstamp/${entry}`, `../bundle-${index}`];
    cell(`${name}: ${entry} by esbuild`, async () => {
      await run(`esbuild ${input} --bundle --platform=node --format=esm ${REQUIRE} --outfile=${output}.mjs`);
      await assertCommand(`node ${output}.mjs`);
    });
    cell(`${name}: ${entry} by ncc`, async () => {
      await run(`ncc build ${input} --no-cache -o ${output}`);
      await assertCommand(`node ${output}/index.js`);
    });
  }
}

test.before(async () => {
  if (!POSIX.isMet) return;
  installTools();
  makeRepositories();
  await startServers();
});
test.after(() => Promise.all(stops.map((stop) => stop())));
process.on("exit", killAll);

const rows = Object.entries(WAYS).filter(([name]) => new RegExp(options.rows).test(name));
for (const [name, tarball] of Object.entries(TARBALLS))
  if (rows.some(([row]) => row.startsWith(`tarball of ${name},`))) testPacking(name, tarball);
for (const [name, way] of rows) testWay(name, way);

test.run();
