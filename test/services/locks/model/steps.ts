/**
 * The steps of generated programs: what may come next, and how it is done on the model and for real.
 * @module
 */
import { fc } from "../../../harness/properties.ts";
import { type ClientProgram, WAIT_MS } from "./client-program.ts";
import type { Ask, Model, RequestOptions } from "./model.ts";

export const CLIENTS = 3;
/** A client makes any number of requests for this one at a time. */
export const CROWDED = "crowd";
/** A semaphore, and how many permits it has. */
const POOL = "pool";
const PERMITS = 2;
const KEYS = ["daily", "hourly"];
/** Asked for together. */
const GROUPED = ["a", "b", "\ud800"];
/** Long enough that none is over within a step, whatever the faults. */
const DELAY_MS = 30_000;

type Fault = { readonly crash: boolean };

export type Step =
  | ({
      readonly do: "ask";
      readonly client: number;
      readonly requests: readonly Omit<RequestOptions, "client">[];
      readonly inVain: boolean;
    } & Fault)
  | { readonly do: "steal"; readonly client: number; readonly name: string; readonly other: number }
  | ({ readonly do: "release" | "abort" | "stand"; readonly which: number } & Fault)
  | { readonly do: "lapse" | "die" | "close" | "query"; readonly client: number }
  | { readonly do: "observe"; readonly client: number; readonly name: string }
  | { readonly do: "runOnce"; readonly clients: readonly number[]; readonly key: string; readonly ttlMs: number }
  | { readonly do: "failOver" | "wait" };

const client = fc.nat(CLIENTS - 1);
/** Mostly few names, so that many meet. */
const name = fc.constantFrom("a", "a", "a", "\ud800", CROWDED, CROWDED, CROWDED, POOL, POOL);
const crash = fc.nat(29).map((n) => n === 29);

const request: fc.Arbitrary<Omit<RequestOptions, "client">> = fc
  .record({
    name,
    mode: fc.constantFrom("exclusive" as const, "shared" as const),
    how: fc.constantFrom(
      ...Array<"wait">(8).fill("wait"),
      "ifAvailable" as const,
      "ifAvailable" as const,
      "steal" as const,
    ),
    by: fc.constantFrom("acquire" as const, "using" as const, "request" as const, "elect" as const, "redlock" as const),
    group: fc.oneof(
      { weight: 3, arbitrary: fc.constant([]) },
      { weight: 1, arbitrary: fc.shuffledSubarray(GROUPED, { minLength: 1 }) },
    ),
    hasSignal: fc.boolean(),
    timeoutMs: fc.constantFrom(undefined, undefined, undefined, 10_000),
    maxHoldMs: fc.constantFrom(undefined, undefined, undefined, 20_000, 60_000),
    lockDelayMs: fc.constantFrom(0, 0, DELAY_MS),
  })
  .map(({ name, group, ...generated }): Omit<RequestOptions, "client"> => {
    const isGroup = group.length > 0 && name !== CROWDED && name !== POOL;
    const names = isGroup ? group : [name];
    const any: Omit<RequestOptions, "client"> = { ...generated, names, isGroup, permits: undefined };
    if (name === POOL) return permitOf(any);
    if (any.by === "elect" && name !== CROWDED && !isGroup)
      return { ...any, ...AS_CANDIDATE, hasSignal: false, timeoutMs: undefined };
    if (any.by === "redlock") return inShapeOfRedlock(any);
    const by = any.by === "elect" ? "acquire" : any.by;
    const how = isGroup && any.how === "steal" ? "wait" : any.how;
    const mode = how === "steal" ? "exclusive" : any.mode;
    // What is lost with a client, and when what it wanted is over, is not foretold where the order is not.
    const own = name === CROWDED ? { maxHoldMs: undefined, lockDelayMs: 0 } : {};
    const lockDelayMs = mode === "exclusive" ? any.lockDelayMs : 0;
    const request = { ...any, by, how, mode, lockDelayMs, ...own };
    return how === "wait" ? request : { ...request, hasSignal: false, timeoutMs: undefined };
  });

/** Without `maxHoldMs`: terms would follow each other for ever, and nothing would come to rest. */
const AS_CANDIDATE = { mode: "exclusive", how: "wait", maxHoldMs: undefined } as const;

/** It has exclusive locks only, and no signals. */
function inShapeOfRedlock(generated: Omit<RequestOptions, "client">): Omit<RequestOptions, "client"> {
  const isCrowded = generated.names[0] === CROWDED;
  const request = { ...generated, mode: "exclusive", hasSignal: false, lockDelayMs: 0 } as const;
  const maxHoldMs = isCrowded ? undefined : generated.maxHoldMs;
  return generated.how === "ifAvailable"
    ? { ...request, how: "ifAvailable", maxHoldMs, timeoutMs: undefined }
    : { ...request, how: "wait", maxHoldMs };
}

/** Permits are asked for one by one, and cannot be stolen. */
function permitOf(generated: Omit<RequestOptions, "client">): Omit<RequestOptions, "client"> {
  const by = generated.by === "elect" || generated.by === "redlock" ? "acquire" : generated.by;
  const permit = { ...generated, by, mode: "shared", permits: PERMITS, lockDelayMs: 0 } as const;
  return generated.how === "ifAvailable"
    ? { ...permit, how: "ifAvailable", hasSignal: false, timeoutMs: undefined }
    : { ...permit, how: "wait" };
}

export const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 20,
    arbitrary: fc.record({
      do: fc.constant("ask" as const),
      client,
      requests: fc.oneof(
        { weight: 4, arbitrary: fc.array(request, { minLength: 1, maxLength: 1 }) },
        { weight: 1, arbitrary: fc.array(request, { minLength: 2, maxLength: 4 }) },
      ),
      inVain: fc.nat(9).map((n) => n === 9),
      crash,
    }),
  },
  { weight: 12, arbitrary: fc.record({ do: fc.constant("release" as const), which: fc.nat(20), crash }) },
  {
    weight: 2,
    arbitrary: fc.record({ do: fc.constantFrom("abort" as const, "stand" as const), which: fc.nat(20), crash }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ do: fc.constantFrom("lapse" as const, "die" as const, "close" as const), client }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant("steal" as const),
      client,
      name: fc.constantFrom("a", "a", "b"),
      other: client,
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant("query" as const), client }) },
  {
    weight: 2,
    arbitrary: fc.record({ do: fc.constant("observe" as const), client, name: fc.constantFrom("a", "\ud800") }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant("runOnce" as const),
      clients: fc.uniqueArray(client, { minLength: 1 }),
      key: fc.constantFrom(...KEYS),
      ttlMs: fc.constantFrom(5_000, 60_000),
    }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constantFrom("failOver" as const, "wait" as const) }) },
);

/** One step as fast-check wants it. */
export class StepCommand implements fc.AsyncCommand<Model, ClientProgram> {
  readonly #step: Step;

  constructor(step: Step) {
    this.#step = step;
  }

  check(model: Model): boolean {
    const given = this.#step;
    if (given.do === "ask") return isPossible(model, given.client, given.requests, given.inVain);
    if (given.do === "steal") return isStealable(model, given);
    if (given.do === "lapse") return isPlaceForetold(model, given.client);
    return !("which" in given) || choose(model, given) !== undefined;
  }

  async run(model: Model, program: ClientProgram): Promise<void> {
    const given = this.#step;
    const { rig } = program;
    const isFault = ("crash" in given && given.crash) || ["lapse", "die", "failOver", "runOnce"].includes(given.do);
    const lastsMs = given.do === "wait" ? WAIT_MS : isFault ? 2 * rig.faultMs : 0;
    await program.step(lastsMs + 5 * rig.restMs, async () => {
      await this.#take(model, program);
      if ("crash" in given && given.crash) await program.failOver();
    });
  }

  toString(): string {
    return JSON.stringify(this.#step);
  }

  async #take(model: Model, program: ClientProgram): Promise<void> {
    const given = this.#step;
    const { rig } = program;
    switch (given.do) {
      case "ask":
        return ask(model, program, given);
      case "steal":
        return steal(model, program, given);
      case "release":
      case "abort":
      case "stand":
        return end(model, program, given);
      case "lapse":
        await rig.lapse(given.client, () => program.assertNothingHeld(given.client));
        return model.loseSession(given.client);
      case "die":
        model.die(given.client);
        return rig.die(given.client);
      case "close":
        return close(model, program, given.client);
      case "query":
        return program.query(given.client);
      case "observe":
        return program.observe(given.client, given.name);
      case "runOnce":
        return program.runOnce(given.clients, given.key, given.ttlMs);
      case "failOver":
        return program.failOver();
      case "wait":
        return program.timePasses();
    }
  }
}

/**
 * What is foretold: a client has one request at a time for a lock that it may keep, the crowded one apart. What does
 * not wait is the only request for its lock in that turn: what others do about it crosses the next one's way.
 */
function isPossible(
  model: Model,
  client: number,
  requests: readonly Omit<RequestOptions, "client">[],
  inVain: boolean,
): boolean {
  const names = requests.flatMap((one) => one.names);
  const isAlone = (request: Omit<RequestOptions, "client">): boolean =>
    request.how === "wait" || request.names.every((name) => names.filter((one) => one === name).length === 1);
  const isFree = (name: string, index: number): boolean =>
    name === CROWDED ||
    name === POOL ||
    !model.isJudged(CROWDED) ||
    (names.indexOf(name) === index && !hasPart(model, client, name));
  const isCandidacy = (one: Omit<RequestOptions, "client">, name: string): boolean =>
    one.by === "elect" && one.names.includes(name);
  const isOneCandidacy = ({ by, names }: Omit<RequestOptions, "client">, index: number): boolean =>
    by !== "elect" ||
    (requests.findIndex((one) => isCandidacy(one, names[0] as string)) === index &&
      !model.open.some(({ request }) => request.client === client && isCandidacy(request, names[0] as string)));
  // A request that gives up lets others in, and where that is only judged the model cannot tell which.
  const isTimed = requests.some(
    ({ names, timeoutMs }) => model.isJudged(names[0] as string) && timeoutMs !== undefined,
  );
  if (isTimed) return false;
  // Whether a request gives up before or after a lock comes free by itself may be luck.
  const all = [...requests, ...model.live.map(({ request }) => request)];
  const endsByItself = all.some(isLimited) || model.names.some((name) => model.barOf(name) !== undefined);
  if (endsByItself && all.some((one) => one.timeoutMs !== undefined)) return false;
  if (inVain && requests.at(-1)?.hasSignal !== true) return false;
  return requests.every(isAlone) && names.every(isFree) && requests.every(isOneCandidacy);
}

function choose(model: Model, { do: what, which }: Extract<Step, { which: number }>): Ask | undefined {
  const fits = ({ request, state }: Ask): boolean => {
    if (what === "release") return state === "held";
    return what === "abort" ? request.hasSignal : request.by === "elect";
  };
  const asks = model.live.filter((ask) => fits(ask) || (what === "release" && model.hasRest(ask)));
  return asks[which % Math.max(1, asks.length)];
}

function ask(model: Model, program: ClientProgram, given: Extract<Step, { do: "ask" }>): void {
  for (const [index, wanted] of given.requests.entries()) {
    const request = { ...wanted, client: given.client };
    const isInVain = given.inVain && index === given.requests.length - 1;
    const made = isInVain ? model.askInVain(request) : model.ask(request);
    program.begin(made);
    if (isInVain) program.abort(made);
  }
}

function end(model: Model, program: ClientProgram, given: Extract<Step, { which: number }>): void {
  const chosen = choose(model, given);
  // What has ended by itself meanwhile was all there was.
  if (chosen === undefined) return;
  if (given.do === "release") {
    program.leave(chosen);
    model.release(chosen);
  } else if (given.do === "abort") {
    program.abort(chosen);
    model.abort(chosen);
  } else {
    program.stand(chosen);
    model.stand(chosen);
  }
}

/**
 * One steals, and as soon as it has the lock another asks for it: also one that kept it and has not heard of anything
 * has to stand behind the `steal` request.
 */
async function steal(model: Model, program: ClientProgram, given: Extract<Step, { do: "steal" }>): Promise<void> {
  if (!isStealable(model, given)) return;
  const { client, other, name } = given;
  const ask = model.ask({ ...PLAIN, client, names: [name], how: "steal" });
  program.begin(ask);
  await program.isGranted(ask);
  program.begin(model.ask({ ...PLAIN, client: other, names: [name], how: "wait" }));
}

/** A lock to be had for as long as one likes. */
export const PLAIN = {
  isGroup: false,
  mode: "exclusive",
  by: "acquire",
  permits: undefined,
  hasSignal: false,
  timeoutMs: undefined,
  maxHoldMs: undefined,
  lockDelayMs: 0,
} as const;

/** Neither has a part in the lock already, and no preempted holder wants it back. */
function isStealable(model: Model, { client, other, name }: Extract<Step, { do: "steal" }>): boolean {
  if (model.holdersOf(name).some(({ request }) => request.by === "elect")) return false;
  return client !== other && !hasPart(model, client, name) && !hasPart(model, other, name);
}

/**
 * A client that has lost its session may stand in line anew before the cluster has ended it or after that: where others
 * have several turns that makes a difference.
 */
function isPlaceForetold(model: Model, client: number): boolean {
  return model.names.every((name) => {
    const others = model.lineOf(name).map((ask) => ask.request.client);
    const haveOneEach = others.every((other, index) => other === client || others.indexOf(other) === index);
    return model.isJudged(name) || !hasPart(model, client, name) || haveOneEach;
  });
}

function hasPart(model: Model, client: number, name: string): boolean {
  return [...model.holdersOf(name), ...model.lineOf(name)].some(({ request }) => request.client === client);
}

function isLimited({ maxHoldMs, lockDelayMs }: Pick<RequestOptions, "maxHoldMs" | "lockDelayMs">): boolean {
  return maxHoldMs !== undefined || lockDelayMs > 0;
}

/** The callbacks keep their locks until they end, which they do a while after they were told. */
async function close(model: Model, program: ClientProgram, client: number): Promise<void> {
  const closed = program.rig.locks(client).close();
  await program.rig.advance(program.rig.restMs);
  await program.assertCallbacksHold(client, (client + 1) % CLIENTS);
  program.endCallbacks(client);
  model.close(client);
  await program.rig.settle(closed);
  program.rig.renew(client);
}
