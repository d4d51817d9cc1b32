// The reference of the HTTP API against real processes: its examples run with sh and curl, and swagger-parser,
// installed into a temporary folder, validates the OpenAPI document.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../../harness/scenario.ts";
import { Api } from "./api.ts";

const page = readFileSync(new URL("../../../docs/reference/http-api.md", import.meta.url), "utf8");
/** Each command is one line, and prints at most one. */
const examples = [...page.matchAll(/```sh\n(.*?)\n```\n\n```text\n(.*?)\n```/gs)];
const commands = examples.flatMap(([, block]) => block!.split("\n"));
const printed = examples.flatMap(([, , block]) => block!.split("\n"));
assert.is(examples.length, page.match(/```sh/g)!.length);
/** Versions, tokens and lease ids differ between runs. */
const shapeOf = (text: string): string =>
  text.replace(/[\da-f]{32}/, "LEASE").replace(/("version":|"token":")\d+/g, "$1N");

/** The primary is killed after the first command that matches. */
for (const [killedAfter, runtimes] of [
  [/^GRANT=/, ["node", "bun", "deno"]],
  [/Idempotency-Key/, ["bun", "deno", "node"]],
  [/-d green/, ["deno", "node", "bun"]],
] as const) {
  scenario(
    `the examples run through a backup on ${runtimes[1]}, across a failover`,
    { nodes: 3, runtimes },
    async (cluster) => {
      const at = commands.findIndex((line) => killedAfter.test(line)) + 1;
      let GRANT = "";
      const run = (part: string[]): string[] => {
        const NODE = new Api(cluster.addresses["p1"]!).url;
        const output = execFileSync("sh", ["-c", part.map((line) => `${line}; echo`).join("\n")], {
          env: { ...process.env, NODE, GRANT, no_proxy: "*" },
          encoding: "utf8",
        });
        const shown = output.split("\n").filter((line) => line !== "");
        GRANT = shown.find((line) => line.includes('"lease"')) ?? GRANT;
        return shown;
      };
      const before = run(commands.slice(0, at));
      await cluster.kill("p0");
      assert.equal([...before, ...run(commands.slice(at))].map(shapeOf), printed.map(shapeOf));
    },
  );
}

scenario("the OpenAPI document is valid", { nodes: 1 }, async (cluster) => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-openapi-"));
  try {
    writeFileSync(join(folder, "package.json"), "{}");
    execFileSync("npm", ["install", "--ignore-scripts", "@apidevtools/swagger-parser@13"], {
      cwd: folder,
      stdio: "pipe",
    });
    const parser = createRequire(join(folder, "package.json"))("@apidevtools/swagger-parser");
    const document = await new Api(cluster.urls[0]!).ok("GET /v1/openapi.json");
    await parser.validate(structuredClone(document));
    delete document.paths["/v1/kv"].get.responses[200].description;
    assert.match(await parser.validate(document).catch(String), /description/);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test.run();
