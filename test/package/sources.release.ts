// Bun's install from git has only the sources. A link to this clone stands for it.
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { getRuntime, root } from "../runtimes.ts";

const PAGE = `import { connect, defineMachine, Table } from "viewstamp";
  const machine = defineMachine({ name: "poll", version: 1, init: () => ({ votes: new Table() }), commands: {} });
  await connect({ cluster: "ws://127.0.0.1:7001", machine, lazy: true });`;

test("Bun bundles a page that imports its machine from the sources, without a node's code", () => {
  const cwd = mkdtempSync(join(tmpdir(), "viewstamp-sources-"));
  try {
    mkdirSync(join(cwd, "node_modules"));
    symlinkSync(root, join(cwd, "node_modules/viewstamp"), "junction");
    writeFileSync(join(cwd, "page.ts"), PAGE);
    const [bun] = getRuntime("bun").command;
    const bundle = execFileSync(bun, ["build", "page.ts", "--conditions", "bun"], { cwd, encoding: "utf8" });
    assert.match(bundle, "function defineMachine(");
    assert.not.match(bundle, /^\/\/ .*src\/(hosting|kernel\/(rsm|replica|storage))\//m);
  } finally {
    rmSync(cwd, { recursive: true });
  }
});

test.run();
