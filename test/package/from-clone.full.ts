// The installs of the tarball, beside a folder that holds it. one-runtime.ts has the installs of the sources.
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const [section] = /^### Install from a clone.*?^## /ms.exec(
  readFileSync(join(root, "docs/getting-started.md"), "utf8"),
);
const [, onNode] = /^```sh\n.*?\n(.*?)^```$/ms.exec(section);
const onBun = "bun add ../viewstamp/viewstamp-*.tgz\nbunx --bun viewstamp --version";
/** The manual of 0.11.0 gave this recipe. */
const denoJson = {
  nodeModulesDir: "auto",
  links: ["./vendor/viewstamp"],
  exclude: ["vendor"],
  imports: { viewstamp: "npm:viewstamp" },
};
const onDeno = `mkdir -p vendor/viewstamp && tar -xzf ../viewstamp/viewstamp-*.tgz -C vendor/viewstamp --strip-components=1
  deno run -A viewstamp --version`;
const APP = `
  import { open } from "viewstamp";
  import { createChannels } from "viewstamp/channels";
  const app = await open({ data: "./data" });
  await createChannels(app.kv).publish("news", 1);
  console.log((await app.kv.increment({ key: "runs" })).value + " " + (await app.node.status()).thread);
  await app.close();`;
const RUNTIMES = {
  Node: { install: onNode, config: ["package.json", "{}"], run: "node", add: "npm install hono" },
  Bun: { install: onBun, config: ["package.json", "{}"], run: "bun", add: "bun add hono" },
  Deno: { install: onDeno, config: ["deno.json", denoJson], run: "deno run -A", add: "deno add npm:hono" },
};

const project = new Project();
const tarball = project.tarball();
mkdirSync(join(project.folder, "viewstamp"));
copyFileSync(tarball, join(project.folder, "viewstamp", `viewstamp-${version}.tgz`));
project.env.PATH = [dirname(process.execPath), join(root, "node_modules/.bin"), process.env.PATH].join(delimiter);

for (const [name, { install, config, run, add }] of Object.entries(RUNTIMES))
  test(`on ${name}, the library and the CLI work, also after another package is added`, () => {
    const sh = (commands) => project.run("sh", ["-ec", commands], join(project.folder, name));
    project.write({ [`${name}/${config[0]}`]: config[1], [`${name}/app.mjs`]: APP });
    assert.ok(sh(install).split("\n").includes(version));
    assert.match(sh(`${run} app.mjs`), "1 own thread");
    sh(add);
    assert.match(sh(`${run} app.mjs`), "2 own thread");
  });

test.run();
