// A node that last ran with a secret says so when it opens its port without one.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { closeAll, clusterOf, newDirectory, opened } from "./support.ts";

const secret = "5c".repeat(32);
const listen = 0;

/** Starts a node once with each set of options, and returns the warnings about a secret from the last start. */
async function warningsAfter(...starts) {
  const data = newDirectory();
  let events = [];
  for (const options of starts) {
    ({ events } = await opened({ data, ...options }));
    await closeAll();
  }
  return events.filter(({ event, text }) => event === "warning" && /secret/.test(text)).map(({ text }) => text);
}

for (const [what, ...starts] of [
  ["never had a secret", { listen }, { listen }],
  ["replaces its secret", { listen, secret }, { listen, secret: "6d".repeat(32) }],
  ["admitted anyone before", { listen, secret }, { listen, secret, allowAnonymous: true }, { listen }],
  ["has no port, as in a script", { listen, secret }, {}],
  ["has been warned before", { listen, secret }, { listen }, { listen }],
])
  test(`a node that ${what} draws no warning`, async () => assert.equal(await warningsAfter(...starts), []));

test("a node that has lost its secret warns once, whether listen or cluster gives its port", async () => {
  for (const port of [{ listen }, { id: "a", cluster: await clusterOf("a") }]) {
    const warnings = await warningsAfter({ ...port, secret }, port);
    assert.is(warnings.length, 1);
    assert.match(warnings[0], /last ran with a secret.*admits anyone/);
  }
});

test("a former member that is now a client draws no warning", async () => {
  const { a, b } = await clusterOf("a", "b");
  const data = newDirectory();
  // The member is secured, but stores no view before its peer has started.
  await opened({ data, secret, id: "b", cluster: { a, b } });
  await closeAll();
  const { role, events } = await opened({ data, id: "b", cluster: { a } });
  await closeAll();
  assert.is(role, "client");
  assert.not.match(JSON.stringify(events), "last ran with a secret");
});

test.run();
