/**
 * `viewstamp call MACHINE.CALL [JSON]`: runs a command or a query of any machine, without the machine's definition.
 * @module
 */

import { type SubjectOption, subjectOption } from "../../kernel/client/argument-checks.ts";
import type { ClientCore } from "../../kernel/client/contract.ts";
import { startCore } from "../../kernel/client/core.ts";
import { parseJson, toJson } from "../../kernel/client/http/json.ts";
import { hasCode, MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { CLIENT_SERVICES } from "../../services/app/services.ts";
import { sendNeverEarly } from "../../services/kv/client/never-early.ts";
import { lowestVersion } from "../../services/kv/signature.ts";
import type { Arguments } from "../arguments.ts";
import { newestView } from "../ask-cluster.ts";
import type { Command } from "../command.ts";
import { accessOf, type ClusterAccess, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { inputLines, parseLines } from "../json-input.ts";
import type { Terminal } from "../output/terminal.ts";

const STATUS_TIMEOUT_MS = 2000;

export const call: Command = {
  name: "call",
  summary: "Run a command or query of any machine, and print its result as JSON",
  positionals: ["MACHINE.CALL", "[JSON]"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    subject: { type: "string", value: "NAME", help: "make the call as this user; needs the admin right" },
    visitor: { type: "boolean", replaces: "subject", help: "make the call as a visitor who is not signed in" },
    local: { type: "boolean", help: "run a query on any replica; the result may be out of date" },
    json: { type: "boolean", help: "print the result on one line, and a machine's refusal as JSON too" },
  }),
  details: [
    'JSON is the input. Leave it out for a call without input, or give "-" to read it from standard input:',
    `  viewstamp call stock.reserve '{"item": "apple", "count": 2}'`,
    'Values that JSON lacks are written as in the HTTP API: {"$bigint": "7"}, {"$bytes": "BASE64"} and so on. A call ' +
      "without a result prints nothing. If the machine refuses the call, the exit code is 1.",
    "The session ends with this command, and so does whatever belongs to it, such as a lock or an ephemeral key.",
  ],
  run,
};

/** A call has at most 512 KiB. Its JSON may be many times longer, through indentation, escapes and UTF-16. */
const MAX_INPUT_BYTES = 16 << 20;

interface Call {
  readonly machine: string;
  readonly name: string;
  readonly input: unknown;
  readonly caller: SubjectOption;
}

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [target = "", json] = args.positionals;
  const [, machine, name] = /^([\w$]+)\.([\w$]+)$/.exec(target) ?? [];
  if (machine === undefined || name === undefined)
    throw new UsageError(`write the call as MACHINE.CALL, such as kv.get, not ${JSON.stringify(target)}`);
  const input = json === undefined ? undefined : await inputOf(json);
  const caller = callerOf(args);
  const access = accessOf(args);
  const core = startCore({
    ...access,
    services: CLIENT_SERVICES,
    environment: systemEnvironment,
    machines: [],
    timeoutMs: timeoutOf(args),
  });
  try {
    const wanted = { machine, name, input, caller };
    const result = await (args.has("local")
      ? core.ask(machine, name, input, { ...caller, consistency: "local" })
      : queryOrCommand(core, wanted));
    const printed =
      result === undefined ? [] : JSON.stringify(toJson(result), null, args.has("json") ? 0 : 2).split("\n");
    for (const line of printed) terminal.data(line);
    return exitCode.ok;
  } catch (error) {
    if (hasCode(error, "UnknownCommand") && !args.has("local")) throw await unknownCall(access, machine, name);
    if (!(error instanceof MachineError)) throw error;
    const data = error.data === undefined ? undefined : toJson(error.data);
    if (args.has("json")) terminal.finding(JSON.stringify({ code: error.code, data }));
    terminal.message(`viewstamp: ${target} was refused: ${error.code} ${JSON.stringify(data) ?? ""}`.trimEnd());
    return exitCode.failed;
  } finally {
    await core.close();
  }
}

/** The parser refuses an empty value, so a shell variable that is unset never makes this a call of the server. */
function callerOf(args: Arguments): SubjectOption {
  if (args.has("visitor")) return { subject: null };
  return args.has("subject") ? subjectOption({ subject: args.text("subject") }) : {};
}

async function inputOf(json: string): Promise<unknown> {
  if (json === "-")
    return parseLines((await inputLines(MAX_INPUT_BYTES)).join("\n"), 1, "the input must be one JSON value");
  try {
    return parseJson(json);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UsageError(`the input is not valid JSON; a string needs both kinds of quotes in a shell: '"text"'`);
  }
}

/** Conditional writes are sent as the clients send them, so that they also work on a machine that extends `kv`. */
function execute(core: ClientCore, { machine, name, input, caller }: Call): Promise<unknown> {
  const send = (sent: unknown): Promise<unknown> => core.execute(machine, name, sent, caller);
  const isConditional = machine === "kv" && (name === "compareAndSet" || name === "transact");
  return isConditional ? sendNeverEarly(lowestVersion(name, input).input, send) : send(input);
}

/**
 * A name is either a query or a command, and trying it as a query changes nothing. An unknown query needs the right to
 * read the whole machine, so `Forbidden` can also mean that the name is a command.
 */
async function queryOrCommand(core: ClientCore, wanted: Call): Promise<unknown> {
  try {
    return await core.ask(wanted.machine, wanted.name, wanted.input, wanted.caller);
  } catch (error) {
    if (!hasCode(error, "UnknownCommand") && !hasCode(error, "Forbidden")) throw error;
    return await execute(core, wanted).catch((second: unknown) => {
      throw hasCode(second, "UnknownCommand") ? error : bothRefusals(error, second);
    });
  }
}

/** If both attempts were forbidden, the kind of the call is unknown, and so is the right that is missing. */
function bothRefusals(asQuery: ViewstampError, asCommand: unknown): unknown {
  if (asQuery.code !== "Forbidden" || !hasCode(asCommand, "Forbidden")) return asCommand;
  if (asQuery.message === asCommand.message) return asCommand;
  return new ViewstampError("Forbidden", `as a query: ${asQuery.message}; as a command: ${asCommand.message}`);
}

async function unknownCall(access: ClusterAccess, machine: string, name: string): Promise<ViewstampError> {
  const view = await newestView(access, STATUS_TIMEOUT_MS);
  const names = view instanceof ViewstampError ? [machine] : view.machines.map((one) => one.name);
  const text = names.includes(machine)
    ? `machine ${machine} has no command or query ${name}; the dashboard's Machines tab lists its calls`
    : `the cluster has no machine ${machine}; it runs ${names.join(", ")}`;
  return new ViewstampError("UnknownCommand", text);
}
