// Streams under the quota.
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { startNodes, test } from "./support.ts";

const TEXT = "x".repeat(10_000);

async function start() {
  const { client } = await startNodes({ maxStateBytes: 1_000_000 });
  const [jobs, store] = [await client(connectJobs), await client(connect, { machine: kv })];
  /** The number of a job's values, or the code of the refusal. */
  const countOf = async (id: string) => {
    try {
      const { keep, values } = (await Array.fromAsync(jobs.read("q", id))).at(-1)!;
      return keep + values.length;
    } catch (error) {
      return error.code;
    }
  };
  return { jobs, store, countOf };
}

test("the streams of done jobs give way to newer ones, oldest first", async () => {
  const { jobs, store, countOf } = await start();
  jobs.work("q", async (job) => void (await job.stream("s", () => Array(20).fill(TEXT))));
  for (let id = 0; id < 15; id++) await jobs.result("q", (await jobs.add("q", 0, { id: `${id}` })).id);
  assert.equal([await countOf("0"), await countOf("14")], ["JobDataDropped", 20]);
  await store.put({ key: "k", value: TEXT });
});

for (const hasUndo of [false, true])
  test(`a stream that outgrows the quota fails its job, and frees what it took (undo: ${hasUndo})`, async () => {
    const { jobs, store } = await start();
    let undos = 0;
    function* values(count: number) {
      for (let n = 0; n < count; n++) yield TEXT;
    }
    const handler = async (job) => {
      if (hasUndo) await job.step("charge", () => 1, { undo: () => undos++ });
      return (await job.stream("s", () => values(job.data))).length;
    };
    jobs.work("q", handler, { onError() {} });
    const resultOf = async (count: number) => jobs.result("q", (await jobs.add("q", count, { backoffMs: 0 })).id);
    assert.match(await resultOf(1000).catch(({ message }) => message), /used up the quota/);
    assert.equal([undos, await resultOf(30)], [Number(hasUndo), 30]);
    await store.put({ key: "k", value: TEXT });
  });

test.run();
