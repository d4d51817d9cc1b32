/**
 * The route `/v1/machines/MACHINE/CALL`.
 * @module
 */

import { quoted } from "../../../kernel/auth/rights.ts";
import { toJson } from "../../../kernel/client/http/json.ts";
import type { CallKind } from "../../../kernel/machine/definitions/access.ts";
import { isBuiltIn } from "../../../kernel/machine/definitions/built-in.ts";
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { lacksLargeValue } from "../../../services/jobs/client/parts.ts";
import { invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { jobsCall } from "./jobs.ts";
import { callKv } from "./keys.ts";
import { jobsInputOf, largeReply, sendLarge } from "./large-values.ts";
import { listingReply } from "./listing.ts";
import { inputOf, parametersOf, percentDecoded, wholeNumber } from "./request.ts";

const TAKE_LARGE_VALUES = ["add", "addMany", "send"];

export async function callMachine(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const [machine = "", name = ""] = rest.split("/").map(percentDecoded);
  const { version: named, subject } = parametersOf(caller.request, ["version", "subject"]);
  if (subject !== undefined) caller.actFor(subject);
  const version = wholeNumber("version", named, 1, Number.MAX_SAFE_INTEGER) ?? 1;
  const definition = caller.machine(machine);
  const kind = kindOf(definition, name);
  if (kind === undefined && version > definition.version) {
    const text = `this node has version ${definition.version} of machine "${machine}", but the call needs version ${version}: upgrade the nodes first`;
    throw new ViewstampError("WrongMachine", text);
  }
  if (kind === undefined) {
    const names = [...Object.keys(definition.commands), ...Object.keys(definition.queries)].join(", ");
    throw new ViewstampError("UnknownCommand", `machine "${machine}" has no call ${quoted(name)}; it has ${names}`);
  }
  if (machine === "locks" && (name === "acquire" || name === "acquireAll"))
    throw invalidInput(`a lock from locks.${name} would end with this request: use POST /v1/locks/NAME`);
  if (machine === "viewstampJobs" && name === "work")
    throw invalidInput("a job from viewstampJobs.work would lose its attempt with this request: use connectJobs");
  const isJobs = machine === "viewstampJobs";
  const [input, mayBeLarge] =
    isJobs && TAKE_LARGE_VALUES.includes(name)
      ? await jobsInputOf(caller)
      : [inputOf(await (kind === "command" && takesInput(definition, name) ? caller.storedBody() : caller.body()))];
  const call = isJobs ? jobsCall(name, input, version) : { machine, name, input, version };
  const isKv = machine === "kv" && isBuiltIn(definition);
  if (isKv && name === "list") return await listingReply(caller, call);
  const send = (): Promise<unknown> => (mayBeLarge && sendLarge(caller, call)) || caller.execute(call);
  const result = await (isKv ? callKv(caller, kind, call) : kind === "query" ? caller.ask(call) : send());
  if (isJobs && kind === "query" && lacksLargeValue(result)) return await largeReply(caller, call);
  if (result === undefined) return jsonReply(null, { "viewstamp-result": "undefined" });
  return jsonReply(toJson(result));
}

/** Valibot and Zod both name the kind of a schema in `type`. */
function takesInput({ commands }: AnyMachine, name: string): boolean {
  return !["undefined", "void"].includes(Object(Object(commands[name]).schema).type);
}

/** The cluster may still run an earlier version, with calls that the newest has dropped. */
function kindOf(machine: AnyMachine | undefined, name: string): CallKind | undefined {
  if (machine === undefined) return undefined;
  if (Object.hasOwn(machine.commands, name)) return "command";
  return Object.hasOwn(machine.queries, name) ? "query" : kindOf(machine.previous, name);
}
