import { test } from "uvu";
import * as assert from "uvu/assert";
import { isFull } from "../../../src/kernel/storage/exhaustion.ts";
import { unusable } from "../../../src/kernel/storage/file/advice.ts";

const systemError = (message, fields = {}) => Object.assign(new Error(message), fields);

test("a disk quota counts as a full disk, however the runtime reports it", () => {
  for (const error of [
    systemError("UNKNOWN: unknown error, write", { code: "UNKNOWN", errno: -122 }),
    systemError("Unknown system error -69, write", { code: "Unknown system error -69", errno: -69 }),
    systemError("Disk quota exceeded (os error 122)"),
  ]) {
    assert.ok(isFull(error), error.message);
    assert.match(unusable("data", error).message, "raise the quota");
  }
});

test("other errors without a name do not", () => {
  const stale = systemError("UNKNOWN: unknown error, write", { code: "UNKNOWN", errno: -116 });
  for (const error of [stale, systemError("Stale file handle (os error 116)"), undefined, null])
    assert.not.ok(isFull(error));
});

test("a permission that Deno lacks is not blamed on the choice of the directory", () => {
  const denied = systemError('Requires read access to "/srv", run again with the --allow-read flag');
  const { message } = unusable("/srv/data", denied);
  assert.match(message, "--allow-read");
  assert.match(message, "reads in the directory above it");
  assert.not.match(message, "Choose a directory");
});

test.run();
