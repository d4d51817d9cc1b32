// Stored verdicts, on a small checkout whose checks are real processes.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bundleFolder } from "../harness/program.ts";
import { runJobs } from "./queue.ts";
import { Report } from "./report.ts";
import { openVerdicts } from "./verdicts.ts";

const FILES = {
  "src/sum.cjs": "module.exports = 1 + 1;",
  "docs/page.md": "2",
  "test/pages.cjs": 'module.exports = require("node:fs").readFileSync("docs/page.md", "utf8");',
  "test/a.test.ts": '// See docs/page.md.\nprocess.exitCode = require("../src/sum.cjs") - 2;',
  "test/b.test.ts": 'process.exitCode = require("./pages.cjs") - 2;',
};

/** The code of a check that passes only if a file is empty. */
const expectEmpty = (path) => `process.exitCode = require("node:fs").readFileSync(${path}).length;`;

function checkout() {
  const [cwd, paths] = [bundleFolder(), new Set<string>()];
  const write = (path, text) => {
    mkdirSync(join(cwd, path, ".."), { recursive: true });
    writeFileSync(join(cwd, path), text);
    paths.add(path);
  };
  for (const [path, text] of Object.entries(FILES)) write(path, text);
  async function check({ setting = "", patience = 1, printed = (_line) => {} } = {}) {
    const lines = [];
    const report = new Report(false, (line) => lines.push(line) && printed(line));
    const jobs = ["a", "b"].map((name) => {
      const file = `test/${name}.test.ts`;
      const script = `require = require("node:module").createRequire(process.argv[1]); ${readFileSync(join(cwd, file))}`;
      const command = [process.execPath, "-e", script, join(cwd, file)];
      return { name, file, cwd, command, limitMs: 60_000, seconds: 1, alone: "for a fixed order" };
    });
    const verdicts = openVerdicts(cwd, [...paths], "", setting, report);
    await runJobs(jobs, { report, atOnce: 1, patience, verdicts });
    return lines.flatMap((line) => /^(\w+) +(\w) /.exec(line)?.slice(1).join(" ") ?? []).join(", ");
  }
  return { write, check, remove: (path) => rmSync(join(cwd, path)) };
}

test("an interrupted run resumes after its last verdict", async () => {
  const { check } = checkout();
  assert.match(await check({ printed: () => assert.unreachable("interrupted") }).catch(String), "interrupted");
  assert.is(await check(), "reused a, ok b");
  assert.is(await check(), "reused a, reused b");
});

test("a planted bug fails in spite of stored verdicts, each time, until it is removed", async () => {
  const { check, write } = checkout();
  await check();
  write("src/sum.cjs", "module.exports = 1 + 2;");
  assert.is(await check(), "FAIL a, ok b");
  assert.is(await check(), "reused b, FAIL a");
  write("src/sum.cjs", FILES["src/sum.cjs"]);
  assert.is(await check(), "reused a, reused b");
});

test("an edited page or suite repeats only the checks that read it, and anything else repeats all", async () => {
  const { check, write, remove } = checkout();
  await check();
  write("docs/page.md", "3");
  assert.is(await check(), "reused a, FAIL b");
  write("test/b.test.ts", "");
  assert.is(await check(), "reused a, ok b");
  assert.is(await check({ setting: "another Node" }), "ok a, ok b");
  write("unknown.bin", "");
  assert.is(await check(), "ok a, ok b");
  remove("src/sum.cjs");
  assert.is(await check(), "FAIL a, ok b");
});

for (const [how, path] of Object.entries({
  "its path": '"test/deep/worker.cjs"',
  "its name": 'require("node:path").join("test", "deep", "worker.cjs")',
  "a computed path": '`test/deep/${"worker"}.cjs`',
}))
  test(`an edited helper repeats only the checks that reach it, also through a program started by ${how}`, async () => {
    const { check, write } = checkout();
    write("test/a.test.ts", `require("node:child_process").execFileSync(process.execPath, [${path}]);`);
    write("test/deep/worker.cjs", 'require("../helper.cjs");');
    write("test/helper.cjs", "");
    assert.is(await check(), "ok a, ok b");
    write("test/unused.cjs", "");
    assert.is(await check(), "reused a, reused b");
    write("test/helper.cjs", "process.exit(1);");
    assert.is(await check(), "reused b, FAIL a");
    write("test/gate/report.ts", "");
    assert.is(await check(), "FAIL a, ok b");
  });

test("an edited workflow repeats only the checks that name it", async () => {
  const { check, write } = checkout();
  write("test/a.test.ts", expectEmpty('".github/workflows/ci.yml"'));
  write(".github/workflows/ci.yml", "");
  assert.is(await check(), "ok a, ok b");
  write(".github/workflows/ci.yml", "x");
  assert.is(await check(), "reused b, FAIL a");
});

for (const [how, code] of Object.entries({
  "runs that example": 'require("../examples/shop/main.cjs");',
  "computes the example's path": 'require(`../examples/${"shop"}/main.cjs`);',
  "joins the example's path": 'require(require("node:path").resolve("examples", "shop", "main.cjs"));',
  "runs an example that uses it": 'require("../examples/mall/main.cjs");',
}))
  test(`an example's edited style sheet repeats a check that ${how}, and none that runs another`, async () => {
    const { check, write } = checkout();
    write("examples/shop/main.cjs", expectEmpty('__dirname + "/style.css"'));
    write("examples/shop/style.css", "");
    write("examples/mall/main.cjs", 'require("../shop/main.cjs");');
    write("examples/other/main.cjs", "");
    write("test/a.test.ts", code);
    write("test/b.test.ts", 'require("../examples/other/main.cjs");');
    assert.is(await check(), "ok a, ok b");
    write("examples/shop/style.css", "x");
    assert.is(await check(), "reused b, FAIL a");
  });

test("an edited example repeats the checks that use the tarball, which contains it", async () => {
  const { check, write } = checkout();
  write("test/a.test.ts", "process.env.VIEWSTAMP_TARBALL;");
  await check();
  write("examples/shop/style.css", "");
  assert.is(await check(), "reused b, ok a");
});

test("a pass is reused only at the same or a higher patience", async () => {
  const { check, write } = checkout();
  write("test/a.test.ts", "process.exitCode = Number(process.env.VIEWSTAMP_PATIENCE < 3);");
  assert.is(await check({ patience: 3 }), "ok a, ok b");
  assert.is(await check({ patience: 1 }), "FAIL a, ok b");
  assert.is(await check({ patience: 2 }), "reused b, FAIL a");
  assert.is(await check({ patience: 3 }), "reused a, reused b");
  assert.is(await check({ patience: 20 }), "reused a, reused b");
});

test("a pass is not stored for inputs that were edited during the run", async () => {
  const { check, write } = checkout();
  write("docs/page.md", "3");
  assert.is(await check({ printed: () => write("docs/page.md", "2") }), "ok a, ok b");
  write("docs/page.md", "3");
  assert.is(await check(), "reused a, FAIL b");
});

test("a check that lacked a program runs again", async () => {
  const { check, write } = checkout();
  write("test/a.test.ts", `console.log('SKIP {"kind":"missing"}')`);
  await check();
  assert.is(await check(), "reused b, ok a");
});

test.run();
