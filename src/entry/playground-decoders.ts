/**
 * The decoders with which examples/playground shows messages. The package has a build of this file, but does not export
 * it.
 * @module
 */
export { decodeCall, decodeNotice, decodeReply } from "../kernel/protocol/calls.ts";
export { decodeHello } from "../kernel/protocol/codec/hello-codec.ts";
export { decodeClientFrame, decodeServerFrame } from "../kernel/protocol/codec/wire.ts";
export { decodePeerFrame } from "../kernel/protocol/codec/wire-peer.ts";
