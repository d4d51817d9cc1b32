// With `require`, `open` works again after its modules have failed to load, as when no file descriptor was free.
import assert from "node:assert/strict";
import Module, { createRequire } from "node:module";
import { resolve } from "node:path";

const { open } = createRequire(resolve("program.cjs"))("viewstamp");
const { require: load } = Module.prototype;
for (const failing of [/#host/, /open-app/]) {
  const error = new Error("too many open files");
  Module.prototype.require = function (name) {
    if (failing.test(name)) throw error;
    return load.call(this, name);
  };
  await assert.rejects(open({}), (thrown) => thrown === error);
}
Module.prototype.require = load;
await assert.rejects(open({}), { code: "InvalidOptions" });
