// Release 0.5.0 corrupts its jobs machine when a child ends in its parent's queue. The archive has directories that its
// nodes wrote with each symptom. In each, one session ran the worker of the queue "q", and the job "kept" waits in "other".
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, startReplica } from "../../mod.ts";
import { connectJobs, viewstampJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { builtInMachines as machines } from "../../src/hosting/host/machines.ts";
import { NodeRequester } from "../../src/kernel/client/admin/node-requester.ts";
import { parseSessionId } from "../../src/kernel/protocol/session.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { systemEnvironment as environment } from "../../src/kernel/time/environment.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import type { Loose } from "../services/jobs/support.ts";
import { loadArchive, unpack } from "./archive.ts";
import { inMemory, restoreDate, setDate } from "./surroundings.ts";

const {
  "a backup that has diverged": diverged,
  "results that are no longer served": unserved,
  ...symptoms
} = loadArchive(new URL("corrupt-jobs-0.5.0.br", import.meta.url));

const isRepairedVersion = ({ name, version }) => name === viewstampJobs.name && version >= 4;

function unpacked({ files, urls, writtenAt, session }: Loose) {
  const [folder, transport] = [mkdtempSync(join(tmpdir(), "viewstamp-corrupt-")), inMemory()];
  const options = { ...PATIENT_CLIENT, cluster: Object.values<string>(urls), transport };
  unpack(files, folder);
  setDate(writtenAt + 60_000);
  const start = (id: string, more = {}) =>
    startReplica({ id, cluster: urls, machines, transport, storage: fileStorage(join(folder, id)), ...more });

  const requesterOf = (url: string) => new NodeRequester(url, { environment, transport });

  /** A node declines requests until it is the active primary. */
  function withPrimary<Answer>(nodes: Loose[], ask: (primary: NodeRequester) => Promise<Answer>) {
    let problem: unknown;
    return until(
      () => `a primary answers: ${problem}`,
      async () => {
        const primary = requesterOf(urls[(await nodes[0].status()).primary]);
        return ask(primary)
          .catch((error) => void (problem = error))
          .finally(() => primary.close());
      },
    );
  }

  /** The digest of each node's state at the entry that ends a session, as `status --verify` asks for them. */
  const digestsOf = (nodes: Loose[]) =>
    withPrimary(nodes, async (primary) => {
      const { session } = await primary.ask({ type: "open", ttlMs: HANG_MS }, "opened", HANG_MS);
      const all = options.cluster.map(requesterOf);
      const [answers] = await Promise.all([
        Promise.all(all.map((node) => node.ask({ type: "askDigest", endOf: session }, "digest", HANG_MS))),
        Promise.all(all.map((node) => node.ask({ type: "askStatus" }, "status", HANG_MS))).then(() =>
          primary.ask({ type: "end", session }, "ended", HANG_MS),
        ),
      ]).finally(() => all.map((node) => node.close()));
      return answers.map(({ xid, ...digest }) => digest);
    });

  async function checkRepaired(nodes: Loose[], keys = ["before"]): Promise<void> {
    await using machine: Loose = await connect({ ...options, machine: viewstampJobs });
    await using store = await connect({ ...options, machine: kv });
    await using jobs = await connectJobs(options);
    await until("the upgrade", async () => (await nodes[0].status()).machines.some(isRepairedVersion));
    await withPrimary(nodes, (primary) =>
      primary.ask({ type: "end", session: parseSessionId(session)! }, "ended", HANG_MS),
    );
    assert.is((await machine.queue("q"))?.workers ?? 0, 0);
    for (const key of keys) assert.is((await store.get(key))!.value, "acknowledged");
    for (const queue of ["q", "other"]) jobs.work(queue, ({ data }) => data, { onError() {} });
    assert.is(await jobs.result("other", "kept"), "kept");
    assert.is(await jobs.result("q", (await jobs.add("q", "new", { delayMs: 1 })).id), "new");
    for (const node of nodes) assert.not.match((await node.status()).trouble, "throws");
  }

  const remove = () => {
    restoreDate();
    rmSync(folder, { recursive: true });
  };
  return { start, checkRepaired, digestsOf, [Symbol.dispose]: remove };
}

for (const [symptom, recorded] of Object.entries(symptoms))
  test(`the upgrade repairs a node with ${symptom}`, async () => {
    using data = unpacked(recorded);
    await using node = await data.start("a");
    await data.checkRepaired([node]);
  });

test("the upgrade repairs a cluster whose backup has diverged", async () => {
  using data = unpacked(diverged);
  await using stack = new AsyncDisposableStack();
  const nodes = await Promise.all(["a", "b", "c"].map(async (id) => stack.use(await data.start(id))));
  const statuses = () => Promise.all(nodes.map((node) => node.status()));
  // A restarted backup may diverge too. It follows the primary while it fetches the snapshot that repairs it.
  await until("the repairs", async () =>
    (await statuses()).every(
      ({ divergence, machines }) => divergence?.repaired !== false && machines.some(isRepairedVersion),
    ),
  );
  await data.checkRepaired(nodes, ["before", "after"]);
  const [first, ...others] = await data.digestsOf(nodes);
  assert.equal(others, [first, first]);
});

test("a node that 0.5.0 no longer serves names the cause, and the remedy works", async () => {
  using data = unpacked(unserved);
  const stopped = data.start("a", { observer() {} }).then(
    ({ stopped }) => stopped,
    (error) => error,
  );
  const { code, message: text } = await within("the node stops", stopped);
  assert.is(code, "Diverged");
  assert.match(text, /children in their parent's queue.*0\.5\.0/);
  const acceptResultsThrough = Number(/--accept-results-through (\d+)/.exec(text)![1]);
  await using node = await data.start("a", { acceptResultsThrough });
  await data.checkRepaired([node], ["before", "after"]);
});

test.run();
