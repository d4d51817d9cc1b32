// What scripts around a node rely on: `status --wait`, SIGHUP, and range errors.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onPacedClock } from "../harness/paced-clock.ts";
import { within } from "../harness/within.ts";
import { cleanUp, freeUrl, oneNode, PATIENTLY, saysOnly, serve, startNode, viewstamp } from "./support.ts";

onPacedClock(test);

test("status --wait returns once the last node has caught up, and exits with 3 at its timeout", async () => {
  const cluster = `a=${await freeUrl()},b=${await freeUrl()}`;
  const node = (id: string) => startNode({ id, cluster });
  await node("a");
  const early = await viewstamp("status", "--wait", "--timeout-ms", "300", "--cluster", cluster);
  assert.is(early.code, 3);
  assert.match(early.err, /not healthy after 300 ms: .*b: unreachable/);
  const waiting = viewstamp("status", "--wait", "--json", "--cluster", cluster);
  await node("b");
  const { code, out } = await waiting;
  const { problems, nodes } = JSON.parse(out);
  assert.equal([code, problems, nodes.map(({ status }) => status.active)], [0, [], [true, true]]);
});

test("a node logs each SIGHUP and keeps serving", async () => {
  const [url, node] = await serve("--memory");
  for (let round = 0; round < 2; round++) {
    const logged = node.waitFor(({ text }) => /ignored SIGHUP/.test(`${text}`), node.facts.length);
    node.signal("SIGHUP");
    await within("the node logs the signal", logged);
  }
  assert.is((await viewstamp("put", "k", "v", "--cluster", url, ...PATIENTLY)).code, 0);
});

test("every refused --ttl-ms gets the range that the cluster accepts", async () => {
  const [url] = await oneNode({ minSessionTtlMs: 2000, maxSessionTtlMs: 90_000 });
  const lock = (ttlMs: string, cluster: string) =>
    viewstamp("lock", "x", "--ttl-ms", ttlMs, "--cluster", cluster, "--", "true");
  for (const ttlMs of ["10", "60", "600001", "1e12", "soon"]) saysOnly(await lock(ttlMs, url), 2, /2000 to 90000/);
  saysOnly(await lock("10", await freeUrl()), 2, /500 to 600000 by default/);
});

test.after(cleanUp);
test.run();
