// The law: bytes that are shared to spare an allocation equal those that a plain encoding gives.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeCall, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { Reader, Writer } from "../../../../src/kernel/protocol/codec/bytes.ts";
import { makeEntry } from "../../../../src/kernel/protocol/codec/entry-codec.ts";
import { decodeValue, encodedText, encodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import { encodePeerFrames, sharedPeerFrames } from "../../../../src/kernel/protocol/codec/wire-peer.ts";
import type { Invoke } from "../../../../src/kernel/protocol/messages.ts";
import { ORIGIN } from "../../../../src/kernel/protocol/view.ts";
import { Log } from "../../../../src/kernel/rsm/log/log.ts";
import { fc } from "../../../harness/properties.ts";

const isSame = (one: Uint8Array, other: Uint8Array): boolean => Buffer.compare(one, other) === 0;
const entryOf = (seqno: number, bytes: number) =>
  makeEntry({
    ...{ kind: "command", vid: 1, seqno, time: 0, number: 1, acknowledgedThrough: 0 },
    ...{ session: { vid: 1, seqno: 1 }, body: new Uint8Array(bytes).fill(seqno) },
  });

test("a text of a call is encoded as any other, and retains little more than itself", async () => {
  const text = fc
    .tuple(fc.constantFrom("a", "é", "€", "😀", "\ud800"), fc.constantFrom(1025, 6000, 17_000, 30_000))
    .map(([unit, count]) => unit.repeat(count));
  await fc.assert(
    fc.property(fc.array(text, { minLength: 1, maxLength: 2 }), text, (texts, other) => {
      decodeCall(encodeCall("kv", "put", texts));
      for (const one of [...texts, other]) {
        const encoded = encodedText(one);
        assert.ok(isSame(encoded, encodeValue(one)));
        assert.ok(encoded.buffer.byteLength <= 1.04 * encoded.length);
      }
    }),
  );
});

test("a text that fills its call is not copied, unless its bytes may change or differ from ours", () => {
  const text = "x".repeat(40_000);
  const call = encodeCall("kv", "put", text);
  decodeCall(call);
  const reused = encodeValue(text);
  decodeValue(reused);
  reused.fill(0);
  assert.is(encodedText(text).buffer, call.buffer);

  const wide = new Writer();
  wide.bytes(encodeCall("kv", "put", null).subarray(0, -1));
  wide.u8(encodeValue(text)[0]!);
  wide.varuint(4 * text.length + 1);
  wide.utf16(text);
  assert.is(decodeCall(wide.finish()).input, text);
  assert.ok(isSame(encodedText(text), encodeValue(text)));
});

test("backups share frames only if their messages are equal", () => {
  const entries = [entryOf(2, 10), entryOf(3, 10)];
  const invoke: Invoke = { type: "invoke", vid: 1, start: 0, commit: 0, previous: { vid: 1, seqno: 1 }, entries };
  assert.is(sharedPeerFrames([invoke]), sharedPeerFrames([{ ...invoke, entries: [...entries] }]));
  const changes = [{ vid: 2 }, { start: 1 }, { commit: 1 }, { previous: ORIGIN }, { entries: entries.slice(0, 1) }];
  const others = [...changes, { entries: [entries[0]!, entryOf(3, 11)] }].map((change) => [{ ...invoke, ...change }]);
  for (const messages of [...others, [invoke, invoke], []]) {
    sharedPeerFrames([invoke]);
    assert.equal(sharedPeerFrames(messages), encodePeerFrames(messages));
  }
});

test("a long entry is sent by itself", () => {
  const entries = [10, 10, 40_000, 40_000, 10, 10].map((bytes, at) => entryOf(at + 1, bytes));
  const lengths = [1, 3, 4, 5].map((seqno) => new Log(ORIGIN, entries).slice(seqno, 256 << 10, 32 << 10).length);
  assert.equal(lengths, [2, 1, 1, 2]);
});

test("one byte beyond ASCII is found anywhere in a long text", () => {
  const isAscii = (bytes: Uint8Array): boolean => new Reader(bytes.subarray(1), 2).skipText(603);
  const ascii = new Uint8Array(610).fill(0xff).fill(0x7f, 3, 606);
  assert.ok(isAscii(ascii));
  for (let at = 3; at < 606; at++) assert.not.ok(isAscii(ascii.with(at, 0x80)));
});

test.run();
