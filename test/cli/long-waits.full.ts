// What the CLI does only after seconds of waiting.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../src/entry/locks.ts";
import type { Child } from "../harness/child.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { cleanUp, folder, freeUrl, saysOnly, serve, start, viewstamp } from "./support.ts";

const program = suite("viewstamp after a wait");

program("a node of a new cluster names the nodes that it waits for, and so does a waiting lock command", async () => {
  const [url, other] = [await freeUrl(), await freeUrl()];
  const node = start("serve", "--id", "a", "--cluster", `a=${url},b=${other}`, "--memory", "--with-parent");
  await until("it reports the wait", () => node.complaints.includes("waiting for"));
  assert.match(node.complaints, `a waiting for b (${other}): a new cluster starts once all its nodes are running`);
  const lock = await viewstamp("lock", "door", "--cluster", url, "--timeout-ms", "1500", "--", "true");
  saysOnly(lock, 3, /no primary is to be found/);
  const put = await viewstamp("put", "k", "v", "--cluster", url, "--timeout-ms", "1500");
  saysOnly(put, 3, /no primary is to be found/);
  assert.is(put.err.match(/no primary is to be found/g)?.length, 1, "a cause is said once");
});

program("a node with a view reports no new cluster, even if its own address does not answer", async () => {
  const cluster = ["--cluster", `a=${await freeUrl()},b=${await freeUrl()}`, "--json", "--suspect-ms", "60000"];
  const node = (id: string, data: string, ...more: string[]) =>
    start("serve", "--id", id, "--data", join(folder, data), "--with-parent", ...cluster, ...more);
  const logs = (child: Child, ...events: string[]) =>
    until(`${events} is logged`, () => child.facts.some(({ event }) => events.includes(`${event}`)));
  const first = [node("a", "old-a"), node("b", "old-b")];
  for (const child of first) await logs(child, "active", "following");
  for (const child of first) child.signal("SIGKILL");
  await Promise.all(first.map(({ exited }) => exited));
  const old = node("a", "old-a", "--listen", await freeUrl());
  await logs(old, "listening");
  // This node starts later, so its report shows that the other's is due.
  const fresh = node("a", "new-a", "--listen", await freeUrl());
  const speaksOfNew = ({ facts }: Child) => facts.some(({ text }) => /a new cluster starts/.test(`${text}`));
  await until("the empty node reports its wait", () => speaksOfNew(fresh));
  assert.not.ok(speaksOfNew(old));
});

program("an empty node reports that the cluster is not new if other nodes have quarantined data", async () => {
  const [url, other] = [await freeUrl(), await freeUrl()];
  const data = join(folder, "rotten");
  mkdirSync(data);
  writeFileSync(join(data, "log-00000001"), "no log at all");
  const node = (id: string, directory: string) =>
    start("serve", "--id", id, "--cluster", `a=${url},b=${other}`, "--data", directory);
  const a = node("a", data);
  await until("a listens", () => a.complaints.includes("listening"));
  const b = node("b", join(folder, "empty"));
  await until("it reports the wait", () => b.complaints.includes("waiting for"));
  assert.match(b.complaints, /b.*waiting for a node with healthy data, .*a: its data was (set aside|quarantined)/);
  for (const child of [a, b]) child.signal("SIGTERM");
  await Promise.all([a.exited, b.exited]);
});

for (const command of ["lock", "elect"])
  program(`${command} delays the next grant after the holder is killed`, async () => {
    const [url] = await serve("--memory");
    const delay = ["--ttl-ms", "1000", "--lock-delay-ms", "60000"];
    await using locks = await connectLocks({ cluster: [url] });
    const killed = start(command, "door", "--cluster", url, ...delay, "--", "sh", "-c", "kill -KILL $PPID");
    await within("it is killed", killed.exited);
    const whenLost = async (): Promise<number> => {
      for (;;) {
        const [holder] = (await locks.query()).held;
        assert.ok(holder, "no other client can have it");
        if (holder.availableInMs !== undefined) return holder.availableInMs;
      }
    };
    // While a busy machine gives a node no time its clock stands still, and so do its clients' sessions.
    assert.ok((await within("its session is lost", whenLost())) > 50_000);
  });

program("explains a wait for a lock when no node answers", async () => {
  const [url, node] = await serve("--memory");
  const chief = start("elect", "chief", "--ttl-ms", "500", "--cluster", url, "--", "sleep", "600");
  const said = (words: string) => () => chief.complaints.includes(words);
  await until("it is elected", said("elected"));
  node.signal("SIGKILL");
  await until("its problem is reported", said('waiting for the lock "chief": no node answers'));
  chief.signal("SIGTERM");
  await within("it ends", chief.exited);
});

program("a node on port 0 survives its check for a slow start", async () => {
  const node = start("serve", "--id", "a", "--cluster", "a=ws://127.0.0.1:0", "--memory", "--json", "--with-parent");
  await within(
    "it serves",
    node.waitFor(({ event }) => event === "active"),
  );
  // The check runs after three seconds and logs nothing.
  await new Promise((resume) => setTimeout(resume, 4000));
  assert.not(node.ended, node.complaints);
});

program.after(cleanUp);

program.run();
