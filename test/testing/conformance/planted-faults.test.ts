// The exported suites pass an implementation that keeps its contract, and fail one with a planted fault.
import { deserialize, serialize } from "node:v8";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { storageTests, transportTests } from "../../../src/entry/conformance.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { memory } from "../../../transports/memory.ts";
import { close } from "../../kernel/storage/drive.ts";

async function firstFailure(tests) {
  for (const { name, run } of tests)
    if (
      await run().then(
        () => false,
        () => true,
      )
    )
      return name;
  return "none";
}

/** Dialers send the frames of one turn of the event loop together, after `change`. */
function transportThat(change) {
  const transport = () => {
    const inner = memory();
    const dial = (url, handler) => {
      const connection = inner.dial(url, handler);
      const send = connection.send.bind(connection);
      const batch = [];
      connection.send = (frame) => {
        if (batch.push(frame) === 1) queueMicrotask(() => change(batch.splice(0)).forEach(send));
      };
      return connection;
    };
    return { dial, listen: inner.listen.bind(inner) };
  };
  return transportTests({ transport, freshUrl: () => "memory://a" });
}

test("a transport that reorders two frames fails", async () => {
  const swapLast = (frames) => [...frames.slice(0, -2), ...frames.slice(-2).reverse()];
  assert.match(await firstFailure(transportThat(swapLast)), "in order");
  assert.is(await firstFailure(transportThat((frames) => frames).filter(({ name }) => /in order/.test(name))), "none");
});

test("a transport whose addresses have no host fails, because no node could start on it", async () => {
  const inner = memory();
  const transport = () => ({
    dial: (_, handler) => inner.dial("memory://a", handler),
    listen: (url, ...rest) => inner.listen("memory://a", ...rest).then((one) => ({ url, close: () => one.close() })),
  });
  const failureAt = (url) =>
    firstFailure(transportTests({ transport, freshUrl: () => url }).filter(({ name }) => /has a host/.test(name)));
  assert.is(await failureAt("unix://localhost/run/a"), "none");
  assert.match(await failureAt("unix:///run/a"), "has a host");
});

function storageThat(change) {
  const freshData = () => {
    const storage = memoryStorage();
    const write = storage.write.bind(storage);
    storage.write = (records, done) => write(records.flatMap(change), done);
    return () => storage;
  };
  return storageTests({ freshData, crash: close });
}

test("a storage that serializes its records passes", async () => {
  assert.is(await firstFailure(storageThat((record) => deserialize(serialize(record)))), "none");
});

for (const kind of ["identity", "machines", "view", "promised", "accepted", "level", "append", "truncate", "base"]) {
  test(`a storage that forgets its ${kind} records fails`, async () => {
    assert.is.not(await firstFailure(storageThat((record) => (record.kind === kind ? [] : record))), "none");
  });
}

test("a storage that forgets one field fails", async () => {
  assert.match(await firstFailure(storageThat(({ outcomes: _, ...record }) => record)), "generated history");
  const timeless = (record) =>
    record.entries ? { ...record, entries: record.entries.map((entry) => ({ ...entry, time: 0 })) } : record;
  assert.match(
    await firstFailure(storageThat(timeless).filter(({ name }) => /acknowledged/.test(name))),
    "what was acknowledged",
  );
});

test("a storage may lack recordResult, but not a field of its record", async () => {
  const recording = (wrap) => {
    const freshData = () => {
      const storage = memoryStorage();
      storage.recordResult = wrap(storage.recordResult.bind(storage));
      return () => storage;
    };
    return firstFailure(storageTests({ freshData }));
  };
  const lossy = (inner) => (record, sync, done) => inner({ ...record, firstStarts: undefined }, sync, done);
  assert.match(await recording(lossy), "recordResult");
  assert.is(await recording(() => undefined), "none");
});

test("a storage that keeps its data only through a close fails at a crash", async () => {
  let storage = memoryStorage();
  const forget = () => void (storage = memoryStorage());
  const freshData = () => forget() ?? (() => storage);
  assert.match(await firstFailure(storageTests({ freshData, crash: forget })), "across crashes");
});

test("a fixture without its functions is refused", () => {
  const isInvalid = (error) => error.code === "InvalidOptions";
  assert.throws(() => transportTests({ transport: memory(), freshUrl: () => "memory://a" }), isInvalid);
  assert.throws(() => storageTests(), isInvalid);
});

test.run();
