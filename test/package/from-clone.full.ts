// The commands of "Install from a clone", as printed, beside a folder that holds the tarball.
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
const [, onNode, onBun, denoJson, onDeno] = [...section.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code);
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
