// The sources as Deno installs them from JSR: only the files of the module graph, and no network afterwards.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { getRuntime, root } from "../runtimes.ts";
import { Project } from "./project.ts";

test("the node has its thread from an installed module graph", async () => {
  const server = createServer(({ url }, response) =>
    readFile(join(root, new URL(url, "file:///").pathname)).then(
      (source) => response.setHeader("content-type", "application/typescript").end(source),
      () => response.writeHead(404).end(),
    ),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { imports } = JSON.parse(readFileSync(join(root, "deno.json"), "utf8"));
  const { dependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const served = (path) => new URL(path, `http://127.0.0.1:${server.address().port}`).href;
  const map = Object.fromEntries(Object.entries(imports).map(([name, target]) => [name, served(target)]));
  const project = new Project();
  project.env.DENO_DIR = join(project.folder, "cache");
  symlinkSync(join(root, "node_modules"), join(project.folder, "node_modules"));
  project.write({
    "package.json": { dependencies },
    "deno.json": { imports: map, nodeModulesDir: "manual", lock: false },
    "main.ts": `import { open } from "viewstamp";
      await using app = await open({ data: "./data", listen: 0 });
      await app.kv.put({ key: "k", value: "v" });
      console.log((await app.node.status()).thread);`,
  });
  const [deno] = getRuntime("deno").command;
  // `deno cache` would also install the npm packages. This downloads the graph alone.
  const download = ["info", "--allow-import", "main.ts"];
  await promisify(execFile)(deno, download, { cwd: project.folder, env: project.env }).finally(() => server.close());
  assert.is(project.run(deno, ["run", "--allow-all", "--cached-only", "main.ts"]), "own thread\n");
});

test.run();
