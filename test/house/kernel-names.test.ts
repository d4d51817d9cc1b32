import { test } from "uvu";
import * as assert from "uvu/assert";
import { serviceNamesIn } from "./kernel-names.ts";
import { published, source } from "./source.ts";

const namesIn = (text: string, path = "src/kernel/rsm/core.ts") => serviceNamesIn(source(path, text)).length;

test("no file of the kernel names a service", () => {
  const kernel = published.filter(({ path }) => path.startsWith("src/kernel/"));
  assert.ok(kernel.length > 300);
  assert.equal(kernel.flatMap(serviceNamesIn), []);
});

test("a service's name is found in imports, fields and strings, in any case", () => {
  for (const text of [
    'import { a } from "../jobs/a.ts";',
    "interface A { lockBytes: number }",
    "class A { #isKv = true; }",
    "const MAX_JOB_BYTES = 1;",
    'find("viewstampJobs");',
    "const text = `${name} has no leases`;",
    "const pattern = /^(kv|stock)$/;",
  ])
    assert.is(namesIn(text), 1, text);
});

test("public names, comments, longer words and the directory's lock pass", () => {
  assert.is(namesIn('ctx.addJob(); fail("LockLost"); // such as jobs\nconst clock = blocks + release;'), 0);
  assert.is(namesIn("disk.lock();", "src/kernel/storage/disk.ts"), 0);
  assert.is(namesIn("disk.jobs();", "src/kernel/storage/disk.ts"), 1);
});

test.run();
