/**
 * What a client or peer of wire protocol 1 is sent. Its decoders are strict and end the connection at an unknown
 * message, code or field. The lists name what protocol 1 knows, so anything added later is left out unless it is mapped
 * here.
 * @module
 */
import type { NodeStatus, RefusalCode, ServerMessage } from "../../protocol/client-messages.ts";
import type { ErrorCode } from "../../protocol/errors.ts";
import type { Hello, Rejection } from "../../protocol/hello.ts";
import type { SupportedVersions } from "../../protocol/machine.ts";
import type { PeerMessage } from "../../protocol/messages.ts";

const MESSAGES: ReadonlySet<ServerMessage["type"]> = new Set([
  "reply",
  "requestRefused",
  "declined",
  "opened",
  "ended",
  "answer",
  "keptAlive",
  "changed",
  "copied",
  "news",
  "notice",
  "status",
]);

const REFUSALS: ReadonlySet<RefusalCode> = new Set(["BUSY", "NOTPRIMARY", "SESSION_EXPIRED", "OVERLOADED", "INVALID"]);

const REJECTIONS: ReadonlySet<ErrorCode> = new Set([
  "WrongCluster",
  "WrongProtocol",
  "WrongMachine",
  "OptionsDisagree",
  "BadMessage",
  "InvalidOptions",
  "Overloaded",
  "Closed",
  "Busy",
  "Internal",
]);

const STATUS_FIELDS: readonly (keyof NodeStatus)[] = [
  "id",
  "incarnation",
  "clusterId",
  "runtime",
  "role",
  "active",
  "vid",
  "primary",
  "members",
  "acceptors",
  "barred",
  "invited",
  "viewstamp",
  "commit",
  "applied",
  "hash",
  "sessions",
  "snapshotPauseMs",
  "restorePauseMs",
  "trouble",
  "machines",
];

/** The message for a client of this protocol version, or `undefined` if that client cannot be sent it. */
export function messageFor(protocol: number, message: ServerMessage): ServerMessage | undefined {
  if (protocol > 1) return message;
  switch (message.type) {
    case "requestRefused":
    case "declined":
      if (REFUSALS.has(message.code)) return message;
      // Older releases report a full session table as OVERLOADED, which makes an old client wait for a free entry.
      if (message.type === "declined" && message.code === "QUOTA_EXCEEDED") return { ...message, code: "OVERLOADED" };
      // INVALID is the only code that makes an old client fail the call at once and show the text.
      return { ...message, code: "INVALID" };
    case "status": {
      const fields = STATUS_FIELDS.map((field) => [field, message.status[field]]);
      return { ...message, status: Object.fromEntries(fields) as NodeStatus };
    }
    default:
      return MESSAGES.has(message.type) ? message : undefined;
  }
}

/** A peer of protocol 1 refuses a node that has more machines than it has, so it is sent only the `known` ones. */
export function forOldPeer(known: readonly SupportedVersions[], message: PeerMessage): PeerMessage {
  if (message.type !== "located" && message.type !== "fresh") return message;
  return { ...message, able: message.able.filter(({ name }) => known.some((one) => one.name === name)) };
}

/** The rejection for the sender of this hello. */
export function rejectionFor({ protocol }: Hello, rejection: Rejection): Rejection {
  if (protocol.newest > 1 || REJECTIONS.has(rejection.code)) return rejection;
  return { ...rejection, code: "WrongProtocol", text: `${rejection.text}; this needs a newer release of viewstamp` };
}
