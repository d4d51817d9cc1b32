// Each program of the manual, unchanged, as a process on the packed tarball: it prints what its page shows, and exits.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Project } from "../package/project.ts";
import { programs } from "./pages.ts";
import { CHECK_WARNING, directoryOf, isShownBy } from "./samples.ts";
import { readFile } from "./source.ts";

const project = new Project();
const { devDependencies, peerDependencies } = JSON.parse(readFile("package.json"));
const packages = ["zod", "express", ...Object.keys(peerDependencies)];

test.before(() => project.installPackage(...packages.map((name) => `${name}@${devDependencies[name]}`)));

for (const program of programs)
  test(`${program.place} prints what its page shows`, () => {
    const { name = "main.ts", code, modules, output } = program;
    const files = { "package.json": { type: "module" }, ...modules, [name]: code };
    for (const [file, text] of Object.entries(files)) project.write({ [join(directoryOf(program), file)]: text });
    const { stdout, stderr, status } = spawnSync(process.execPath, [name], {
      cwd: join(project.folder, directoryOf(program)),
      env: project.env,
      encoding: "utf8",
      timeout: 300_000,
    });
    if (!isShownBy(output, stdout)) assert.fixture(stdout, output, stderr);
    assert.not.match(stderr, CHECK_WARNING, stderr);
    assert.is(status, 0, stderr);
  });

test.run();
