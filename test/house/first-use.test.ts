// What a newcomer looks for is in the manual, and agrees with the files that it stands for.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

test("the users' pages name every entry point", () => {
  const pages = markdownPages.filter((page) => /^docs\/(?!internals|site)/.test(page));
  const named = new Set(pages.flatMap((page) => readFile(page).match(/(?<=["`])viewstamp[\w./-]*(?=["`])/g) ?? []));
  const entries = Object.keys(JSON.parse(readFile("deno.json")).exports).map((path) => `viewstamp${path.slice(1)}`);
  assert.equal(
    entries.filter((entry) => !named.has(entry)),
    [],
  );
});

test("the programs of the lock cluster's tutorial are the files of the example", () => {
  const blocks = [...readFile("docs/tutorials/lock-cluster.md").matchAll(/```js\n\/\/ (\S+)\n(.*?)```/gs)];
  assert.equal(
    blocks.map(([, file]) => file),
    ["cluster.mjs", "server.mjs", "client.mjs"],
  );
  for (const [, file, code] of blocks) assert.fixture(code, readFile(`examples/lock-server/${file}`));
});

test("the README's first screen runs the example and the tests, and the gate runs that test command with --all", () => {
  const firstScreen = readFile("README.md").split("\n").slice(0, 35).join("\n");
  assert.match(firstScreen, "```sh\nnpm ci && npm start\nnpm ci && npm test\n```");
  assert.match(readFile(".ci/run"), /^npm ci\nnpm test -- --all\b/m);
});

test("the README's status names the package's version", () => {
  assert.match(readFile("README.md"), `This is version ${JSON.parse(readFile("package.json")).version},`);
});

test.run();
