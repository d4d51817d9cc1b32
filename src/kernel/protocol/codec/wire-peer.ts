/**
 * Defines the binary layout of each message between two nodes, and converts such messages to frames and back.
 * @module
 */

import * as v from "valibot";
import type { Invoke, Located, PeerMessage, SnapshotChunk } from "../messages.ts";
import { sameViewstamp } from "../view.ts";
import { badMessage } from "./bytes.ts";
import {
  mustFollow,
  readEntries,
  readSpans,
  readViewstamp,
  writeEntries,
  writeSpans,
  writeViewstamp,
} from "./log-codec.ts";
import { runtimeName, servedResult } from "./result-schemas.ts";
import { readValue, writeValue } from "./values.ts";
import { able, accepted, ballot, versions, view } from "./view-schemas.ts";
import { type CodecTable, checked, type FrameCodec, frameCodec, type MessageCodec } from "./wire-frame.ts";
import {
  bytes,
  clusterId,
  count,
  flag,
  parse,
  positive,
  quantity,
  type Schema,
  text,
  url,
  viewstamp,
} from "./wire-schemas.ts";

const invoke: MessageCodec<Invoke> = {
  code: 1,
  write(writer, { vid, start, commit, previous, entries }) {
    writer.varuint(vid);
    writer.varuint(start);
    writer.varuint(commit);
    writeViewstamp(writer, previous);
    writeEntries(writer, entries);
  },
  read(reader) {
    const vid = reader.varuint();
    const start = reader.varuint();
    const commit = reader.varuint();
    const previous = readViewstamp(reader);
    const entries = readEntries(reader);
    if (entries[0] !== undefined) mustFollow(previous, entries[0]);
    const newest = entries.at(-1) ?? previous;
    if (newest.vid > vid) throw badMessage(`view ${vid} sends an entry of view ${newest.vid}`);
    return { type: "invoke", vid, start, commit, previous, entries };
  },
};

const located: MessageCodec<Located> = {
  code: 8,
  write(writer, { vid, base, spans, snapshot, able: machines }) {
    writer.varuint(vid);
    writeViewstamp(writer, base);
    writeSpans(writer, base, spans);
    writeValue(writer, machines);
    writer.u8(snapshot === undefined ? 0 : 1);
    if (snapshot === undefined) return;
    writeViewstamp(writer, snapshot.at);
    writer.varuint(snapshot.next);
  },
  read(reader) {
    const vid = reader.varuint();
    const base = readViewstamp(reader);
    const spans = readSpans(reader, base);
    const machines = parse(able, readValue(reader), "located");
    const snapshot = reader.flag() ? { at: readViewstamp(reader), next: reader.varuint() } : undefined;
    return { type: "located", vid, base, spans, snapshot, able: machines };
  },
};

const snapshotChunk: MessageCodec<SnapshotChunk> = {
  code: 7,
  write(writer, { vid, at, index, bytes }) {
    writer.varuint(vid);
    writeViewstamp(writer, at);
    writer.varuint(index);
    writer.block(bytes);
  },
  read: (reader) => ({
    type: "snapshotChunk",
    vid: reader.varuint(),
    at: readViewstamp(reader),
    index: reader.varuint(),
    bytes: reader.block(),
  }),
};

const promise: Schema<Omit<Extract<PeerMessage, { type: "promise" }>, "type">> = v.pipe(
  v.strictObject({ instance: positive, ballot, accepted: v.undefinedable(accepted) }),
  v.check(
    (one) => one.accepted === undefined || one.accepted.value.vid === one.instance,
    "the accepted view is not of this instance",
  ),
);

const accept: Schema<Omit<Extract<PeerMessage, { type: "accept" }>, "type">> = v.pipe(
  v.strictObject({ instance: positive, ballot, value: view }),
  v.check((one) => one.value.vid === one.instance, "the view is not of this instance"),
);

const genesis: Schema<Omit<Extract<PeerMessage, { type: "genesis" }>, "type">> = v.strictObject({
  clusterId,
  origin: versions,
  view,
});

const instant = v.pipe(v.number(), v.safeInteger());
const vidOnly = v.strictObject({ vid: count });
const versioned = v.strictObject({ vid: count, versions });
const vidAndThrough = v.strictObject({ vid: count, through: viewstamp });

export const peerCodecs: CodecTable<PeerMessage> = {
  invoke,
  invoked: {
    code: 2,
    write(writer, { vid, seqno }) {
      writer.varuint(vid);
      writer.varuint(seqno);
    },
    read: (reader) => ({ type: "invoked", vid: reader.varuint(), seqno: reader.varuint() }),
  },
  heartbeat: {
    code: 3,
    write(writer, { vid, start, commit, applied, hash, time, active, impaired }) {
      writer.varuint(vid);
      writer.varuint(start);
      writer.varuint(commit);
      writer.varuint(applied);
      writer.varuint(hash);
      writer.varuint(time);
      writer.u8(active ? 1 : 0);
      writer.u8(impaired ? 1 : 0);
    },
    read: (reader) => ({
      type: "heartbeat",
      vid: reader.varuint(),
      start: reader.varuint(),
      commit: reader.varuint(),
      applied: reader.varuint(),
      hash: reader.varuint(),
      time: reader.varuint(),
      active: reader.flag(),
      impaired: reader.flag(),
    }),
  },
  alive: {
    code: 4,
    write: (writer, { vid }) => writer.varuint(vid),
    read: (reader) => ({ type: "alive", vid: reader.varuint() }),
  },
  confirm: {
    code: 5,
    write(writer, { vid, round }) {
      writer.varuint(vid);
      writer.varuint(round);
    },
    read: (reader) => ({ type: "confirm", vid: reader.varuint(), round: reader.varuint() }),
  },
  confirmed: {
    code: 6,
    write(writer, { vid, round, accepted }) {
      writer.varuint(vid);
      writer.varuint(round);
      writer.u8(accepted ? 1 : 0);
    },
    read: (reader) => ({
      type: "confirmed",
      vid: reader.varuint(),
      round: reader.varuint(),
      accepted: reader.flag(),
    }),
  },
  snapshotChunk,
  located,
  askClock: checked(60, "askClock", v.strictObject({ vid: count, askedAt: instant })),
  clock: checked(61, "clock", v.strictObject({ vid: count, askedAt: instant, wallNow: instant })),
  askInput: checked(
    62,
    "askInput",
    v.strictObject({
      vid: count,
      key: text,
      kind: v.picklist(["command", "query"]),
      body: bytes,
      ignored: v.array(v.number()),
    }),
  ),
  inputRead: checked(63, "inputRead", v.strictObject({ vid: count, key: text, readsMore: flag })),
  prepare: checked(32, "prepare", v.strictObject({ view, ballot })),
  promise: checked(33, "promise", promise),
  accept: checked(34, "accept", accept),
  accepted: checked(35, "accepted", v.strictObject({ instance: positive, ballot })),
  refused: checked(36, "refused", v.strictObject({ instance: positive, ballot, round: count, sticky: flag })),
  decided: checked(37, "decided", v.strictObject({ view })),
  fetch: checked(38, "fetch", vidOnly),
  fresh: checked(39, "fresh", v.strictObject({ able })),
  genesis: checked(40, "genesis", genesis),
  join: checked(41, "join", v.strictObject({ vid: count, url })),
  joinRefused: checked(
    42,
    "joinRefused",
    v.strictObject({ vid: count, reason: v.picklist(["barred", "unknown", "version"]), running: versions }),
  ),
  leaving: checked(43, "leaving", vidOnly),
  slow: checked(52, "slow", v.strictObject({ vid: count, ackMs: quantity, majorityMs: quantity })),
  slowQuery: checked(
    53,
    "slowQuery",
    v.strictObject({
      query: v.pipe(v.string(), v.maxLength(64)),
      handler: v.pipe(v.string(), v.maxLength(256)),
      strikes: count,
      ms: count,
    }),
  ),
  locate: checked(44, "locate", vidOnly),
  level: checked(45, "level", vidAndThrough),
  leveled: checked(46, "leveled", vidAndThrough),
  snapshotOffer: checked(47, "snapshotOffer", v.strictObject({ vid: count, at: viewstamp, chunks: count })),
  snapshotWant: checked(48, "snapshotWant", v.strictObject({ vid: count, at: viewstamp, next: count })),
  ready: checked(49, "ready", versioned),
  readied: checked(50, "readied", versioned),
  results: checked(
    51,
    "results",
    v.object({
      vid: count,
      served: v.undefinedable(servedResult),
      runtime: runtimeName,
      differs: flag,
      needs: v.undefinedable(count),
      asksHashes: v.optional(v.object({ from: count, through: count })),
      hashes: v.optional(v.object({ from: count, hashes: v.array(count) })),
      edits: v.optional(v.array(v.object({ name: v.string(), since: count, version: count }))),
      matched: v.optional(count),
    }),
  ),
};

const peer: FrameCodec<PeerMessage> = frameCodec(peerCodecs);

/** Returns one frame of any size. `encodePeerFrames` respects the limit. */
export function encodePeerFrame(messages: readonly PeerMessage[]): Uint8Array<ArrayBuffer> {
  return peer.encode(messages);
}

/** The messages that were packed last, and their frames. */
let packed: { readonly messages: readonly PeerMessage[]; readonly frames: Uint8Array<ArrayBuffer>[] } | undefined;

/** Like `encodePeerFrames`, but reuses the last frames, since the primary mostly sends all backups the same entries. */
export function sharedPeerFrames(messages: readonly PeerMessage[]): readonly Uint8Array[] {
  const last = packed?.messages;
  if (last?.length !== messages.length || !messages.every((message, at) => isSameInvoke(message, last[at]!)))
    packed = { messages, frames: encodePeerFrames(messages) };
  return packed!.frames;
}

function isSameInvoke(one: PeerMessage, other: PeerMessage): boolean {
  if (one.type !== "invoke" || other.type !== "invoke") return false;
  return (
    one.vid === other.vid &&
    one.start === other.start &&
    one.commit === other.commit &&
    sameViewstamp(one.previous, other.previous) &&
    one.entries.length === other.entries.length &&
    one.entries.every((entry, at) => entry === other.entries[at])
  );
}

/** Packs the messages into frames, in order. A single message above `maxBytes` fails an assertion. */
export function encodePeerFrames(messages: readonly PeerMessage[], maxBytes?: number): Uint8Array<ArrayBuffer>[] {
  return peer.encodeMany(messages, maxBytes);
}

/** @throws {ViewstampError} `BadMessage` */
export function decodePeerFrame(frame: Uint8Array): PeerMessage[] {
  return peer.decode(frame);
}
