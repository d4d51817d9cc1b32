/**
 * Provides `defineMachine`, `command` and `query`, with which users define a state machine. They check the definition
 * at once, so that a mistake fails before any node starts.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { isSynchronousSchema } from "../checks/input.ts";
import { hasStatefulPattern, isValibot } from "../checks/valibot-inspection.ts";
import { behindAllow, declaresAllow } from "./allow.ts";
import { isBuiltInCall, withInheritedParts } from "./built-in.ts";
import type { Carried, IfBuffersIn } from "./carried.ts";
import type {
  AnyCommand,
  AnyMachine,
  AnyQuery,
  Command,
  CommandContext,
  CommandDeclaration,
  ForUsers,
  JobAdder,
  Machine,
  MachineDefinition,
  NoCalls,
  Query,
  QueryContext,
  QueryDeclaration,
  Schema,
  Synchronous,
  UserContext,
  VersionContext,
} from "./definition.ts";
import { checkName } from "./names.ts";
import { LINEAGE, spreadMistake, successorOf, withLineage } from "./spread.ts";

/** Defines a command that only users may call. The handler gets each `Buffer` of the input as a `Uint8Array`. */
export function command<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed> & IfBuffersIn<Input>,
  handler: (
    state: State,
    input: Carried<Parsed>,
    ctx: CommandContext & JobAdder & VersionContext & UserContext,
  ) => Synchronous<Output>,
  declaration: Omit<CommandDeclaration<NoInfer<Carried<Parsed>>>, "allow"> &
    ForUsers<NoInfer<State>, NoInfer<Carried<Parsed>>>,
): Command<State, Input, Output, Carried<Parsed>>;
/** Defines a command that only users may call. In its handler, `ctx.subject` is always a string. */
export function command<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed>,
  handler: (
    state: State,
    input: Parsed,
    ctx: CommandContext & JobAdder & VersionContext & UserContext,
  ) => Synchronous<Output>,
  declaration: Omit<CommandDeclaration<NoInfer<Parsed>>, "allow"> & ForUsers<NoInfer<State>, NoInfer<Parsed>>,
): Command<State, Input, Output, Parsed>;
/** Defines a command whose input has a `Buffer`. The handler gets a `Uint8Array` in its place. */
export function command<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed> & IfBuffersIn<Input>,
  handler: (
    state: State,
    input: Carried<Parsed>,
    ctx: CommandContext & JobAdder & VersionContext,
  ) => Synchronous<Output>,
  declaration?: CommandDeclaration<NoInfer<Carried<Parsed>>, NoInfer<State>>,
): Command<State, Input, Output, Carried<Parsed>>;
/**
 * Defines a command from the schema of its input and its handler. The handler changes the state and returns the reply,
 * which must be encodable. To refuse, throw `MachineError`. Any other exception, or a returned promise, becomes
 * `MachineFailed` at the client. A command that fails changes nothing; but see `snapshot` of the definition.
 *
 * Every replica runs the handler and the schema, so both must be deterministic. Use nothing but the state, the input,
 * `ctx`, `Date` and `Math.random`: no `crypto`, locale, I/O or text of an error. Avoid `Math.sin` and similar
 * functions, and `**` with fractions (`1.05 ** 10`; multiply instead), because their last digits differ between
 * engines.
 *
 * The optional third argument declares whom to `allow`, the `names` for which the caller needs rights, and whether the
 * command `grows` the state.
 * Declare `grows: false` on commands that delete, so that they still work at the quota.
 *
 * A result that is larger than `maxBodyBytes` fails the call, as if the handler had thrown; `encodedLength(value)`
 * measures it. The text of an unexpected exception may quote other users' data, so only a caller with every right gets
 * that text.
 *
 * @example
 * ```ts
 * add: command(v.object({ sku: v.string(), by: v.number() }), (state, { sku, by }) => {
 *   const next = (state.get(sku) ?? 0) + by;
 *   if (next < 0) throw new MachineError("OUT_OF_STOCK", { sku });
 *   state.set(sku, next);
 *   return next;
 * }),
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions` for something other than a synchronous Standard Schema and a function
 */
export function command<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed>,
  handler: (state: State, input: Parsed, ctx: CommandContext & JobAdder & VersionContext) => Synchronous<Output>,
  declaration?: CommandDeclaration<NoInfer<Parsed>, NoInfer<State>>,
): Command<State, Input, Output, Parsed>;
export function command(schema: Schema, handler: AnyHandler, declaration: object = {}): object {
  return definedCall("command", schema, handler, declaration);
}

/** Defines a query that only users may call. The handler gets each `Buffer` of the input as a `Uint8Array`. */
export function query<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed> & IfBuffersIn<Input>,
  handler: (
    state: State,
    input: Carried<Parsed>,
    ctx: QueryContext & VersionContext & UserContext,
  ) => Synchronous<Output>,
  declaration: Omit<QueryDeclaration<NoInfer<Carried<Parsed>>>, "allow"> &
    ForUsers<NoInfer<State>, NoInfer<Carried<Parsed>>>,
): Query<State, Input, Output, Carried<Parsed>>;
/** Defines a query that only users may call. In its handler, `ctx.subject` is always a string. */
export function query<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed>,
  handler: (state: State, input: Parsed, ctx: QueryContext & VersionContext & UserContext) => Synchronous<Output>,
  declaration: Omit<QueryDeclaration<NoInfer<Parsed>>, "allow"> & ForUsers<NoInfer<State>, NoInfer<Parsed>>,
): Query<State, Input, Output, Parsed>;
/** Defines a query whose input has a `Buffer`. The handler gets a `Uint8Array` in its place. */
export function query<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed> & IfBuffersIn<Input>,
  handler: (state: State, input: Carried<Parsed>, ctx: QueryContext & VersionContext) => Synchronous<Output>,
  declaration?: QueryDeclaration<NoInfer<Carried<Parsed>>, NoInfer<State>>,
): Query<State, Input, Output, Carried<Parsed>>;
/**
 * Defines a query from the schema of its input and its handler. Whatever it changes in the state is discarded;
 * but see `snapshot` of the definition.
 * Refusals, failures, `allow` and `names` work as with `command`.
 *
 * @example
 * ```ts
 * count: query(v.string(), (state, sku) => state.get(sku) ?? 0),
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions` for something other than a synchronous Standard Schema and a function
 */
export function query<State, Input, Parsed, Output>(
  schema: Schema<Input, Parsed>,
  handler: (state: State, input: Parsed, ctx: QueryContext & VersionContext) => Synchronous<Output>,
  declaration?: QueryDeclaration<NoInfer<Parsed>, NoInfer<State>>,
): Query<State, Input, Output, Parsed>;
export function query(schema: Schema, handler: AnyHandler, declaration: object = {}): object {
  return definedCall("query", schema, handler, declaration);
}

type AnyHandler = (state: never, input: never, ctx: never) => unknown;

function definedCall(kind: "command" | "query", schema: Schema, handler: AnyHandler, declaration: object): object {
  checkCall(kind, schema, handler);
  const declared = checkedDeclaration(kind, declaration);
  return Object.freeze(Object.assign(behindAllow(handler, declared.allow), declared, { kind, schema }));
}

/**
 * Defines a replicated state machine. The types of its calls reach the client from here.
 *
 * @example
 * ```ts
 * export const stock = defineMachine({
 *   name: "stock",
 *   version: 1,
 *   init: () => ({ counts: new Table<string, number>() }),
 *   commands: {
 *     add: command(v.object({ sku: v.string(), by: v.number() }), ({ counts }, { sku, by }) => {
 *       const next = (counts.get(sku) ?? 0) + by;
 *       counts.set(sku, next);
 *       return next;
 *     }),
 *   },
 *   queries: {
 *     count: query(v.string(), ({ counts }, sku) => counts.get(sku) ?? 0),
 *   },
 * });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions` for a bad or reserved name, an unknown field, or parts that need each other
 */
export function defineMachine<
  const Name extends string,
  State extends object,
  Commands extends Readonly<Record<string, AnyCommand<State>>>,
  Queries extends Readonly<Record<string, AnyQuery<State>>> = NoCalls,
  Notice = never,
  Previous = never,
>(
  definition: MachineDefinition<Name, State, Commands, Queries, Notice, Previous>,
  // `NoInfer` keeps the type that the call site expects from influencing the inferred state and calls.
): Machine<Name, NoInfer<State>, NoInfer<Commands>, NoInfer<Queries>, NoInfer<Notice>> {
  const given: unknown = definition;
  demand(isRecord(given), "defineMachine takes an object with name, version, init and commands");
  return withInheritedParts(given, frozenMachine) as Machine<Name, State, Commands, Queries, Notice>;
}

/** `queues` implies `calendar: true`, because jobs are scheduled by date. */
function withQueues(definition: Unchecked): Unchecked {
  const { name, queues, calendar = true } = definition;
  if (queues === undefined) return definition;
  const isName = (queue: unknown): boolean => typeof queue === "string" && queue !== "";
  const of = `machine "${String(name)}"`;
  demand(Array.isArray(queues) && queues.every(isName), `queues of ${of} must be a list of queue names`);
  demand(calendar !== false, `${of} has queues, which need the calendar; remove calendar: false`);
  return { ...definition, calendar, queues: Object.freeze([...new Set(queues)]) };
}

/** Handles a definition that spreads another machine, which shows in the copied field `kind`. */
function withSpreadResolved({ [LINEAGE]: _, ...definition }: Unchecked & { [LINEAGE]?: unknown }): Unchecked {
  const { kind, ...rest } = definition;
  if (kind !== "machine") return definition;
  const { previous } = rest;
  return isMachine(previous) ? (successorOf(previous, rest as unknown as AnyMachine) as Unchecked) : rest;
}

function frozenMachine(given: Unchecked): AnyMachine {
  const definition = withQueues(withSpreadResolved(given));
  checkDefinition(definition);
  const [commands, queries] = ["commands", "queries"].map((kind) => Object.freeze({ ...(definition[kind] as object) }));
  const machine = { ...definition, kind: "machine", commands, queries } as AnyMachine;
  checkAllowEverywhere(machine);
  // A spread must not copy `since`, because the new version may no longer be able to read the old data.
  if (machine.since !== undefined) Object.defineProperty(machine, "since", { enumerable: false });
  if (machine.previous === undefined) return Object.freeze(machine);
  const mistake = spreadMistake(withLineage(machine, given));
  demand(mistake === undefined, `${mistake}`);
  checkHooksKept(machine, machine.previous);
  return Object.freeze(machine);
}

const optionalFunctions = [
  "notices",
  "sessionEnded",
  "deadline",
  "calendarDeadline",
  "tick",
  "gauges",
  "changedNames",
  "snapshot",
  "restore",
  "migrate",
] as const satisfies readonly (keyof AnyMachine)[];

const fields: ReadonlySet<PropertyKey> = new Set([
  "name",
  "version",
  "since",
  "init",
  "commands",
  "queries",
  "previous",
  "client",
  "calendar",
  "queues",
  "checks",
  "indexes",
  ...optionalFunctions,
]);

export const CHECKS: readonly string[] = ["clock", "randomness", "rows", "fields", "state", "partial"];

/** Each part of a pair requires the other. */
const pairs = [
  ["snapshot", "restore"],
  ["previous", "migrate"],
] as const;

function demand(condition: boolean, message: string): asserts condition {
  if (!condition) throw new ViewstampError("InvalidOptions", message);
}

function checkCall(kind: "command" | "query", schema: unknown, handler: unknown): void {
  demand(
    isSynchronousSchema(schema),
    `the first argument of ${kind} must be a valibot schema without async parts, or another synchronous Standard Schema (zod, arktype)`,
  );
  demand(
    !isValibot(schema) || !hasStatefulPattern(schema),
    `a pattern in the schema of a ${kind} must have no flag g or y, because it would remember earlier inputs`,
  );
  demand(typeof handler === "function", `the second argument of ${kind} must be a function (state, input, ctx)`);
}

function checkedDeclaration(kind: "command" | "query", declaration: unknown): CommandDeclaration<never, never> {
  const known = kind === "command" ? ["allow", "names", "grows"] : ["allow", "names"];
  const usage = `the third argument of ${kind} must be an object with ${known.join(" or ")}`;
  demand(isRecord(declaration), usage);
  for (const field of Object.keys(declaration)) demand(known.includes(field), `${usage}, but it has "${field}"`);
  const { allow, names, grows } = declaration;
  // Reject an explicit `allow: undefined`: it may be a rule that a circular import has not initialised yet.
  demand(
    !("allow" in declaration) || typeof allow === "function" || ["anyone", "user", "server"].includes(allow as string),
    'allow must be "anyone", "user", "server", or a function (state, input, ctx) that returns true',
  );
  demand(names === undefined || typeof names === "function", "names must be a function from the input to a list");
  demand(["undefined", "boolean", "function"].includes(typeof grows), "grows must be a boolean or a function");
  return { names, grows, ...(allow !== undefined && { allow }) } as CommandDeclaration<never, never>;
}

type Unchecked = Readonly<Record<string, unknown>>;

function isRecord(value: unknown): value is Unchecked {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function checkDefinition(definition: Unchecked): void {
  checkName("a machine", definition["name"]);
  const of = `machine "${definition["name"]}"`;
  const unknown = Reflect.ownKeys(definition).find((field) => !fields.has(field));
  demand(unknown === undefined, `${of} has an unknown field ${String(unknown)}; it may have ${[...fields].join(", ")}`);
  demand(isVersion(definition["version"]), `the version of ${of} must be a whole number from 1`);
  demand(typeof definition["init"] === "function", `init of ${of} must be a function that returns the empty state`);
  for (const field of optionalFunctions) {
    const part = definition[field];
    demand(part === undefined || typeof part === "function", `${field} of ${of} must be a function`);
  }
  for (const [one, other] of pairs) {
    const both = (definition[one] === undefined) === (definition[other] === undefined);
    demand(both, `${of} has only one of ${one} and ${other}; they need each other`);
  }
  checkTimeParts(of, definition);
  checkCalls(of, definition["commands"], definition["queries"] ?? {});
  checkPrevious(of, definition);
  checkIndexes(of, definition["indexes"]);
  const { checks = {} } = definition;
  const { partial = [], ...switches } = Object(checks);
  demand(
    isRecord(checks) && Object.values(switches).every((isOn) => typeof isOn === "boolean"),
    `checks of ${of} must be an object with true or false for any of ${CHECKS.slice(0, -1).join(", ")}`,
  );
  demand(
    Array.isArray(partial) && partial.every((path) => typeof path === "string"),
    `checks.partial of ${of} must list paths in the state, such as ["stock", "game.phase"]`,
  );
  checkClientParts(of, definition["client"] ?? {});
}

function checkTimeParts(of: string, { calendar = false, deadline, calendarDeadline, tick }: Unchecked): void {
  demand(typeof calendar === "boolean", `calendar of ${of} must be true or false`);
  demand(calendar || calendarDeadline === undefined, `${of} has calendarDeadline, which needs calendar: true`);
  const both = ((deadline ?? calendarDeadline) === undefined) === (tick === undefined);
  const name = calendarDeadline === undefined ? "deadline" : "calendarDeadline";
  demand(both, `${of} has only one of ${name} and tick; they need each other`);
}

function checkIndexes(of: string, indexes: unknown): void {
  if (indexes === undefined) return;
  const usage = `indexes of ${of} must give each table's functions by name, as in { lots: { bySeller } }`;
  demand(isRecord(indexes), usage);
  for (const [table, named = {}] of Object.entries(indexes)) {
    demand(isRecord(named), usage);
    const functions = Object.values(named);
    demand(
      functions.every((one) => typeof one === "function"),
      usage,
    );
    demand(new Set(functions).size === functions.length, `the indexes of "${table}" of ${of} have one function twice`);
  }
}

function checkClientParts(of: string, parts: unknown): void {
  const isKnown = ([field, part]: [string, unknown]): boolean =>
    ["lowestVersion", "errorOf", "methods"].includes(field) && (part === undefined || typeof part === "function");
  demand(
    isRecord(parts) && Object.entries(parts).every(isKnown),
    `client of ${of} must be an object with the functions lowestVersion or errorOf`,
  );
}

function checkCalls(of: string, commands: unknown, queries: unknown): void {
  demand(isRecord(commands), `commands of ${of} must be an object of command(schema, handler)`);
  demand(isRecord(queries), `queries of ${of} must be an object of query(schema, handler)`);
  checkKind(of, "command", commands);
  checkKind(of, "query", queries);
  for (const name of Object.keys(queries)) {
    demand(!Object.hasOwn(commands, name), `"${name}" of ${of} is both a command and a query`);
  }
}

function checkAllowEverywhere(machine: AnyMachine): void {
  if (!declaresAllow(machine)) return;
  const open = Object.entries({ ...machine.commands, ...machine.queries })
    .filter(([, call]) => !("allow" in call) && !isBuiltInCall(call))
    .map(([name]) => name);
  demand(
    open.length === 0,
    `machine "${machine.name}" declares who may make its calls, so every call of version ${machine.version} must: add allow to ${open.join(", ")}`,
  );
}

function checkKind(of: string, kind: "command" | "query", calls: Unchecked): void {
  for (const name of Reflect.ownKeys(calls)) {
    checkName(`a ${kind} of ${of}`, name);
    const call = calls[name];
    const made = typeof call === "function" && "kind" in call && call.kind === kind;
    demand(made, `"${name}" of ${of} is not a ${kind}; create it with ${kind}(schema, handler)`);
  }
}

/** The most that `since` may be below `version`. Nodes list all their versions in each handshake. */
const MAX_EDITS = 1000;

function checkPrevious(of: string, { name, version, since = version, previous }: Unchecked): void {
  const lowest = Math.max(1, Number(version) - MAX_EDITS);
  const isInRange = isVersion(since) && Number(since) >= lowest && Number(since) <= Number(version);
  demand(isInRange, `since of ${of} must be a whole number from ${lowest} to its version, ${version}`);
  if (previous === undefined) return;
  demand(isMachine(previous), `previous of ${of} must be the earlier machine, created with defineMachine`);
  demand(previous.name === name, `previous of ${of} is another machine, "${previous.name}"`);
  demand(previous.version < Number(version), `previous of ${of} is not older: version ${previous.version}`);
  demand(
    previous.version < Number(since),
    `since of ${of} must exceed ${previous.version}, the version of its previous, because migrate leads to version since`,
  );
}

/** Hooks whose accidental omission from a new version would fail no call, each with its error text. */
const silentHooks = {
  tick: "nothing would expire or come due. Repeat tick and its deadline",
  sessionEnded: "what ended sessions held would stay held. Repeat sessionEnded",
  notices: "clients would miss notices after a reconnect. Repeat notices",
} as const;

/** Refuses a version that drops a hook by accident. A version without commands is exempt: it retires the machine. */
function checkHooksKept(machine: AnyMachine, previous: AnyMachine): void {
  if (Object.keys(machine.commands).length === 0) return;
  for (const [hook, remedy] of Object.entries(silentHooks)) {
    demand(
      previous[hook as keyof typeof silentHooks] === undefined || hook in machine,
      `version ${machine.version} of machine "${machine.name}" lacks the ${hook} of version ${previous.version}, so ${remedy}. If that is intended, or this version has already run, write ${hook}: undefined`,
    );
  }
}

function isVersion(value: unknown): boolean {
  return Number.isSafeInteger(value) && Number(value) >= 1;
}

/** Whether `defineMachine` created the value. */
export function isMachine(value: unknown): value is AnyMachine {
  return isRecord(value) && value["kind"] === "machine" && Object.isFrozen(value);
}
