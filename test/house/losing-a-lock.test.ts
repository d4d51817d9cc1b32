// The guide's sample under "Losing a lock" must end without an exception, however it loses its lock.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../mod.ts";
import { openTest } from "../../src/entry/testing.ts";
import { samplesIn } from "./samples.ts";
import { readFile } from "./source.ts";

const [{ code }] = samplesIn("locks.md", readFile("docs/guides/locks.md").split("## Losing a lock")[1]);
const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
const sample = new AsyncFunction("open", "ViewstampError", "fetch", "console", code.replace(/^import .*/gm, ""));

/** Runs the sample with a request that never answers, and returns its warnings. */
async function warningsAfter(loseLock) {
  const app = await openTest();
  const [warnings, request] = [[], Promise.withResolvers()];
  const fetch = (_url, { signal }) =>
    new Promise((_, reject) => {
      signal.onabort = () => reject(signal.reason);
      request.resolve(undefined);
    });
  // The test closes the handle, so that the sample's `close` cannot interrupt the call that takes the lock.
  const open = async () => ({ locks: app.locks, close: async () => {} });
  const ended = sample(open, ViewstampError, fetch, { warn: (text) => warnings.push(text) });
  await Promise.all([ended, request.promise.then(() => loseLock(app))]).finally(() => app.close());
  return warnings;
}

test("the sample survives an operator's steal", async () => {
  const steal = async ({ locks }) => locks.steal("invoice/42", [(await locks.query()).held[0].token]);
  assert.equal(await warningsAfter(steal), ["the lock was stolen"]);
});

test("the sample survives a lost session", async () => {
  assert.equal(await warningsAfter((app) => app.loseSession()), ["LockLost"]);
});

test.run();
