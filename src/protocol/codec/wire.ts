/**
 * Converts messages to frames and back. Decoding validates each message as far as possible without context, and throws
 * `BadMessage` for any other bytes. Decoded bodies, entries and chunks are views of the frame.
 * @module
 */
import type { ClientMessage, ConnectionMessage, ServerMessage } from "../client-messages.ts";
import type { PeerMessage } from "../messages.ts";
import { MAX_FRAME_BYTES } from "../transport.ts";
import { clientCodecs, serverCodecs } from "./wire-client.ts";
import { type FrameCodec, frameCodec } from "./wire-frame.ts";
import { peerCodecs } from "./wire-peer.ts";

/**
 * Messages share a frame up to this size. A receiver sees only whole frames, so large ones would make a slow connection
 * look dead. A longer message gets a frame of its own.
 */
const SHARED_FRAME_BYTES = 64 * 1024;

type ClientFrameMessage = ClientMessage | ConnectionMessage;

const peer: FrameCodec<PeerMessage> = frameCodec(peerCodecs);
const client: FrameCodec<ClientFrameMessage> = frameCodec(clientCodecs);
const server: FrameCodec<ServerMessage> = frameCodec(serverCodecs);

/** Returns one frame of any size. `encodePeerFrames` respects the limit. */
export function encodePeerFrame(messages: readonly PeerMessage[]): Uint8Array<ArrayBuffer> {
  return peer.encode(messages);
}

/** Packs the messages into frames, in order. A single message above `maxBytes` fails an assertion. */
export function encodePeerFrames(messages: readonly PeerMessage[], maxBytes?: number): Uint8Array<ArrayBuffer>[] {
  return peer.encodeMany(messages, maxBytes, targetBytesOf(maxBytes));
}

/** @throws {ViewstampError} `BadMessage` */
export function decodePeerFrame(frame: Uint8Array): PeerMessage[] {
  return peer.decode(frame);
}

export function encodeClientFrame(messages: readonly ClientFrameMessage[]): Uint8Array<ArrayBuffer> {
  return client.encode(messages);
}

export function encodeClientFrames(
  messages: readonly ClientFrameMessage[],
  maxBytes?: number,
): Uint8Array<ArrayBuffer>[] {
  return client.encodeMany(messages, maxBytes, targetBytesOf(maxBytes));
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeClientFrame(frame: Uint8Array): ClientFrameMessage[] {
  return client.decode(frame);
}

export function encodeServerFrame(messages: readonly ServerMessage[]): Uint8Array<ArrayBuffer> {
  return server.encode(messages);
}

export function encodeServerFrames(messages: readonly ServerMessage[], maxBytes?: number): Uint8Array<ArrayBuffer>[] {
  return server.encodeMany(messages, maxBytes, targetBytesOf(maxBytes));
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeServerFrame(frame: Uint8Array): ServerMessage[] {
  return server.decode(frame);
}

function targetBytesOf(maxBytes = MAX_FRAME_BYTES): number {
  return Math.min(maxBytes, SHARED_FRAME_BYTES);
}
