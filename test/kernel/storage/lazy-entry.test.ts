import { test } from "uvu";
import * as assert from "uvu/assert";
import { Reader, Writer } from "../../../src/kernel/protocol/codec/bytes.ts";
import { makeEntry } from "../../../src/kernel/protocol/codec/entry-codec.ts";
import { LazyEntry } from "../../../src/kernel/protocol/codec/lazy-entry.ts";
import { readEntries, writeEntries } from "../../../src/kernel/protocol/codec/log-codec.ts";
import type { Entry } from "../../../src/kernel/protocol/entry.ts";

const ENTRIES = Array.from({ length: 20 }, (_, index) =>
  makeEntry({
    ...{ kind: "command", vid: 3, seqno: index + 1, time: index * 1.5, session: { vid: 2, seqno: index + 7 } },
    ...{ number: index + 1, acknowledgedThrough: index, body: new Uint8Array(index * 9).fill(index) },
  }),
);

function told({ kind, vid, seqno, time, session, number, acknowledgedThrough, body, bytes }: Entry): unknown {
  return { kind, vid, seqno, time, session, number, acknowledgedThrough, body: [...body], bytes: [...bytes] };
}

test("an entry that was read says what the written one did, in whatever order it is asked", () => {
  const writer = new Writer();
  writer.u32(7);
  writeEntries(writer, ENTRIES);
  const reader = new Reader(writer.finish());
  reader.u32();
  const read = readEntries(reader).map((entry) => new LazyEntry(entry));
  assert.equal(read.map(told), ENTRIES.map(told));
  const [first, last] = [read[0] as Entry, read[19] as Entry];
  assert.equal([first.number, last.number, first.time, last.time], [1, 20, 0, 28.5]);
});

test.run();
