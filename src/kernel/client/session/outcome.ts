/**
 * Decodes a machine's reply into the value that a client's call resolves to, or the error with which it rejects.
 * @module
 */

import type { AnyMachine } from "../../machine/definitions/definition.ts";
import { decodeReply } from "../../protocol/calls.ts";
import type { Thrown } from "../../protocol/client-messages.ts";
import { MachineError, ViewstampError } from "../../protocol/errors.ts";
import type { ClientService } from "../service.ts";

const THREW = "the machine threw ";
const THREW_SOMETHING = `${THREW}an error that is not a MachineError; each node logs the details`;

type Called = Pick<AnyMachine, "name" | "version" | "since">;

/** A pattern for the text of a failed call, and its replacement. */
type Rewording = readonly [RegExp, string];

/** Replicas hash the text of a reply, so nodes cannot change it. The client rewords known texts instead. */
const REWORDINGS: readonly Rewording[] = [
  [/^the machine threw something other than a MachineError.*/, THREW_SOMETHING],
  [/^the bytes are no call of a machine$/, "the request is not a valid machine call"],
  [
    /^the cluster runs no machine "~system"$/,
    "the cluster runs only viewstamp/kernel, which has no commits and no HTTP API; start all its nodes with open or serve",
  ],
  [/^the cluster runs no machine (.*)/, "the cluster does not run a machine named $1"],
  [
    /^the reply has more than (\d+) bytes$/,
    "the reply is larger than $1 bytes; return less, such as one page at a time",
  ],
  [
    /( at \S+): the schema's "strict_object" refuses it$/,
    '$1: the value fails the "strict_object" check of the schema; the machine that the cluster runs may lack this field',
  ],
  [/: the schema's "([^"]*)" refuses it$/, ': the value fails the "$1" check of the schema'],
  [
    /^(the cluster runs version \d+ of machine .*), this call is of version (\d+):.*/,
    "$1, but this call needs version $2; the cluster upgrades once every member has the new version; " +
      "run `viewstamp status` to see what blocks it",
  ],
];

/** Only the author of a machine can take this advice, and only if its definition does not cover the running version. */
const FOR_USERS_MACHINE: Rewording = [
  /^(the cluster runs version (\d+) of machine "(?!~).*), this call is of version (\d+):.*/,
  "$1, but this call needs version $3; run `viewstamp status` to see what the upgrade waits for. " +
    "If version $2 may execute this call meanwhile, say so in client.lowestVersion of the definition",
];

/**
 * `thrown` is what the machine threw on the node that answered, if the node reported it. `called` is the
 * caller's definition of the machine, if it has one.
 * @throws {MachineError | ViewstampError} if the reply is not a value
 */
export function outcomeOf(
  what: string,
  body: Uint8Array,
  isCommand: boolean,
  thrown: Thrown | undefined,
  services: readonly ClientService[] = [],
  called?: Called,
): unknown {
  const reply = decodeReply(body);
  if (reply.type === "ok") return reply.value;
  if (reply.type === "refused") throw new MachineError(reply.code, reply.data);
  const hasFailed = reply.code === "MachineFailed";
  const cause = hasFailed && thrown !== undefined ? errorOf(thrown) : undefined;
  const text = cause === undefined ? reworded(reply.text, services, called) : THREW + String(cause);
  // Changes that a command made before it failed stay in the state.
  throw new ViewstampError(reply.code, `${what}: ${text}`, { cause, outcomeUnknown: isCommand && hasFailed });
}

/** Removes the machine's exception from an error, for a caller with limited rights: it may quote any state. */
export function withoutThrown<Failure>(error: Failure): Failure | ViewstampError {
  if (!(error instanceof ViewstampError) || error.code !== "MachineFailed" || error.cause === undefined) return error;
  const { code, message, data, outcomeUnknown } = error;
  const at = message.indexOf(THREW);
  return at < 0 ? error : new ViewstampError(code, message.slice(0, at) + THREW_SOMETHING, { data, outcomeUnknown });
}

function reworded(text: string, services: readonly ClientService[], called: Called | undefined): string {
  const isOf = ({ name }: { readonly name: string }): boolean => text.includes(`of machine "${name}"`);
  const running = Number(FOR_USERS_MACHINE[0].exec(text)?.[2]);
  const isAhead = called !== undefined && isOf(called) && running < (called.since ?? called.version);
  const rules = isAhead && !services.some(isOf) ? [FOR_USERS_MACHINE] : REWORDINGS;
  const rule = rules.find(([pattern]) => pattern.test(text));
  return rule === undefined ? text : text.replace(rule[0], rule[1]);
}

function errorOf({ name, message }: Thrown): Error {
  const error = new Error(message);
  error.name = name;
  // The client's own stack would point at the wrong code.
  error.stack = String(error);
  return error;
}
