/**
 * Packs messages into *frames*, the units that a transport carries, and unpacks them. A frame is a version byte
 * followed by messages. Each message is a type byte, a length (u32) and its content, for which the caller supplies a
 * codec.
 * @module
 */
import { BytePool } from "../../util/byte-pool.ts";
import { assert } from "../errors.ts";
import { MAX_FRAME_BYTES } from "../transport.ts";
import { badMessage, Reader, Writer } from "./bytes.ts";
import { readValue, writeValue } from "./values.ts";
import { parse, type Schema } from "./wire-schemas.ts";

const FRAME_VERSION = 1;

/**
 * Messages share a frame up to this size. A receiver sees only whole frames, so large ones would make a slow connection
 * look dead. A longer message gets a frame of its own.
 */
const SHARED_FRAME_BYTES = 64 * 1024;

/** Writes and reads the content of one message type. `read` throws `BadMessage`. */
export interface MessageCodec<M> {
  readonly code: number;
  write(writer: Writer, message: M): void;
  read(reader: Reader): M;
}

/** A codec for each type of a closed union. */
export type CodecTable<M extends { readonly type: string }> = {
  readonly [T in M["type"]]: MessageCodec<Extract<M, { readonly type: T }>>;
};

/** The codec of a message without a binary layout. Its fields are encoded as one value, and validated on reading. */
export function checked<M extends { readonly type: string }>(
  code: number,
  type: M["type"],
  schema: Schema<Omit<M, "type">>,
): MessageCodec<M> {
  return {
    code,
    write: (writer, { type: _, ...fields }) => writeValue(writer, fields),
    // The schema describes exactly `M` without `type`, so the cast is safe.
    read: (reader) => ({ type, ...parse(schema, readValue(reader), type) }) as unknown as M,
  };
}

export interface FrameCodec<M> {
  encode(messages: readonly M[]): Uint8Array<ArrayBuffer>;
  /** Packs the messages into frames, in order. No frame exceeds `maxBytes`. */
  encodeMany(messages: readonly M[], maxBytes?: number): Uint8Array<ArrayBuffer>[];
  decode(frame: Uint8Array): M[];
}

export function frameCodec<M extends { readonly type: string }>(table: CodecTable<M>): FrameCodec<M> {
  const codecs = table as Readonly<Record<string, MessageCodec<M>>>;
  const byCode = new Map(Object.values(codecs).map((codec) => [codec.code, codec]));
  const scratch = new Writer(4096);
  const pool = new BytePool();

  function frameTo(end: number): Uint8Array<ArrayBuffer> {
    const frame = pool.take(end);
    scratch.copyTo(frame, 0, end);
    return frame;
  }

  function encodeMany(messages: readonly M[], maxBytes: number = MAX_FRAME_BYTES): Uint8Array<ArrayBuffer>[] {
    const targetBytes = Math.min(maxBytes, SHARED_FRAME_BYTES);
    const frames: Uint8Array<ArrayBuffer>[] = [];
    begin(scratch);
    const empty = scratch.length;
    for (const message of messages) {
      const before = scratch.length;
      append(scratch, message);
      const bytes = empty + scratch.length - before;
      if (bytes > maxBytes) assert(false, `a ${message.type} of ${bytes} bytes, ${maxBytes} fit in a frame`);
      if (scratch.length <= targetBytes || before === empty) continue;
      frames.push(frameTo(before));
      scratch.remove(empty, before);
    }
    if (scratch.length > empty) frames.push(frameTo(scratch.length));
    return frames;
  }

  function encode(messages: readonly M[]): Uint8Array<ArrayBuffer> {
    begin(scratch);
    for (const message of messages) append(scratch, message);
    return frameTo(scratch.length);
  }

  function append(writer: Writer, message: M): void {
    const codec = codecs[message.type]!;
    writer.u8(codec.code);
    const at = writer.length;
    writer.u32(0);
    codec.write(writer, message);
    writer.patchU32(at, writer.length - at - 4);
  }

  function decode(frame: Uint8Array): M[] {
    const reader = new Reader(frame);
    const version = reader.u8();
    if (version !== FRAME_VERSION) throw badMessage(`frame version ${version}, known is ${FRAME_VERSION}`);
    const messages: M[] = [];
    while (reader.left > 0) messages.push(take(reader));
    return messages;
  }

  function take(reader: Reader): M {
    const code = reader.u8();
    const codec = byCode.get(code);
    if (codec === undefined) throw badMessage(`${code} is no type of message here`);
    const content = reader.part(reader.u32());
    const message = codec.read(content);
    content.finish();
    return message;
  }

  return { encode, encodeMany, decode };
}

function begin(writer: Writer): void {
  writer.reset();
  writer.u8(FRAME_VERSION);
}
