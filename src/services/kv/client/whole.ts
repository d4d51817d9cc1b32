/**
 * Makes `list` and `deletePrefix` cover all keys. One query or command covers only some, so that no call stalls a node.
 * @module
 */
import { asOneWrite } from "../../../kernel/client/accepting.ts";
import { asCommand, commandOf } from "../../../kernel/client/commands.ts";
import type {
  CallOptions,
  ClientCore,
  CommandOptions,
  LiveOptions,
  QueryOptions,
} from "../../../kernel/client/contract.ts";
import { checkCommandOptions } from "../../../kernel/client/options.ts";
import { type Group, inTurn } from "../../../kernel/client/order.ts";
import type { Guess } from "../../../kernel/client/session/members.ts";
import { GUESS, guessOf, type StoredQuery } from "../../../kernel/client/store.ts";
import { type Turn, writeQueueOf } from "../../../kernel/client/write-queue.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { asCallersWrite } from "../../common/scopes.ts";
import type { KvDeleted } from "../calls.ts";
import { type KvList, type KvPage, MAX_PAGE_ENTRIES } from "../pages.ts";
import { entryBytes, type KvEntry } from "../values.ts";
import { sendNeverEarly } from "./never-early.ts";

/** The most that `list` without a limit collects. */
export const MAX_LISTING_BYTES: number = 16 * 1024 * 1024;

/** Two deletions of one kind leave the same keys in any order, so they run side by side. */
const DELETING_KEYS: Group = {};
const FORGETTING_FENCES: Group = {};

interface Calls {
  readonly list: ((input: KvList, options?: QueryOptions) => Promise<KvPage>) & {
    readonly live: (input: KvList, options?: LiveOptions) => AsyncGenerator<KvPage, void, undefined>;
  };
  readonly deletePrefix: (prefix: string, options?: CommandOptions) => Promise<KvDeleted>;
  readonly forgetFences: Calls["deletePrefix"];
  readonly compareAndSet: (input: unknown, options?: CallOptions) => Promise<unknown>;
  readonly transact: Calls["compareAndSet"];
}

/** The calls of a client that replace its plain ones. */
export function wholeCalls(
  { list, deletePrefix, forgetFences, compareAndSet, transact }: Calls,
  core: ClientCore,
): Calls {
  const sharing = <Options extends CallOptions>(options: Options | undefined): (() => Options | undefined) => {
    let began: number | undefined;
    // The first call checks the options. The others get what is left of the time.
    return () => {
      const now = core.environment.now();
      const isFirst = began === undefined;
      began ??= now;
      if (isFirst || options?.timeoutMs === undefined) return options;
      return { ...options, timeoutMs: Math.max(1, Math.ceil(began + options.timeoutMs - now)) };
    };
  };
  /** Later writes under the prefix wait until the last batch, which would otherwise delete them. */
  const repeated = (call: Calls["deletePrefix"], group: Group): Calls["deletePrefix"] => {
    const run = (prefix: string, given: CommandOptions): Promise<KvDeleted> =>
      asOneWrite(core.writes, inTurn(given), (marked) => {
        const left = sharing(marked);
        const send = (first: CommandOptions, turn: Turn): Promise<KvDeleted> =>
          deleteAll((step) => {
            if (step > 0) turn.prolong();
            return call(prefix, step === 0 ? first : left());
          });
        const order = { prefix, group };
        const queued = { order, options: left()!, bytes: prefix.length, isWrite: true, send };
        return asCallersWrite(() => writeQueueOf(core).run(queued));
      });
    return async (prefix, given = {}) => {
      // The schema refuses these, before the call takes a place.
      if (typeof prefix !== "string" || (prefix === "" && group === DELETING_KEYS)) return call(prefix, given);
      checkCommandOptions(given);
      const { optimistic, ...others } = given;
      if (optimistic === undefined) return run(prefix, others);
      return showing(optimistic, core.stream, (guess) => run(prefix, { ...others, [GUESS]: guess } as CommandOptions));
    };
  };
  const writing = (call: Calls["compareAndSet"]): Calls["compareAndSet"] =>
    asCommand(commandOf(call), (input: unknown, options?: CallOptions) => {
      const left = sharing(options);
      return sendNeverEarly(input, (sent) => call(sent, left()));
    });
  const listed = (input: KvList, options?: QueryOptions): Promise<KvPage> => {
    const left = sharing(options);
    return listAll((page) => list(page, left()), input);
  };
  const live: Calls["list"]["live"] = (input, options) =>
    lacksLimit(input)
      ? wholePages(list.live({ ...input, limit: MAX_PAGE_ENTRIES }, options))
      : list.live(input, options);
  const sent: StoredQuery["sent"] = (input: KvList) =>
    lacksLimit(input) ? [{ ...input, limit: MAX_PAGE_ENTRIES }, checkWhole] : [input];
  return {
    list: Object.assign(listed, { live, sent }),
    deletePrefix: repeated(deletePrefix, DELETING_KEYS),
    forgetFences: repeated(forgetFences, FORGETTING_FENCES),
    compareAndSet: writing(compareAndSet),
    transact: writing(transact),
  };
}

/** The patches stand for all the batches, so they get a place in the session only when the last one has ended. */
function showing(
  optimistic: NonNullable<CommandOptions["optimistic"]>,
  stream: ClientCore["stream"],
  run: (batch: Guess) => Promise<KvDeleted>,
): Promise<KvDeleted> {
  const whole = guessOf(optimistic, stream);
  const batch: Guess = { members: [] };
  const deleted = run(batch).finally(() => {
    Object.assign(whole, { place: batch.place });
    stream.due();
  });
  return stream.guess(whole, deleted) as Promise<KvDeleted>;
}

/** One page if the input has a limit, and otherwise all. */
async function listAll(read: (input: KvList) => Promise<KvPage>, input: KvList): Promise<KvPage> {
  if (!lacksLimit(input)) return await read(input);
  const entries: KvEntry[] = [];
  for await (const page of everyPage(read, input)) entries.push(...page);
  return { entries };
}

/** The entries of a listing without a limit. */
export async function* everyPage(
  read: (input: KvList) => Promise<KvPage>,
  input: KvList,
): AsyncGenerator<readonly KvEntry[], void, undefined> {
  let wanted = { ...input, limit: MAX_PAGE_ENTRIES };
  for (let total = 0; ;) {
    const { entries, next } = await read(wanted);
    total += entries.reduce((sum, { key, value }) => sum + entryBytes(key, value), 0);
    if (total > MAX_LISTING_BYTES) throw tooLargeListing(`${MAX_LISTING_BYTES} bytes`);
    yield entries;
    if (next === undefined) return;
    wanted = { ...wanted, after: next };
  }
}

export function tooLargeListing(limit: string): ViewstampError {
  return new ViewstampError(
    "InvalidInput",
    `the listing has more than ${limit}: read it with entriesOf from viewstamp/kv, or in pages with limit and after`,
  );
}

/** Repeats a batch until nothing is left. */
export async function deleteAll(batch: (step: number) => Promise<KvDeleted>): Promise<KvDeleted> {
  let deleted = 0;
  for (let step = 0; ; step++) {
    const result = await batch(step).catch((cause: unknown) => {
      if (step === 0 || !(cause instanceof ViewstampError)) throw cause;
      const text = `${cause.message} (after ${deleted} were deleted; repeat the call for the rest)`;
      throw new ViewstampError(cause.code, text, { cause, data: cause.data, outcomeUnknown: true });
    });
    deleted += result.deleted;
    if (!result.more) return { deleted, more: false };
  }
}

/** Any other input goes to the schema as it is. */
export function lacksLimit(input: KvList): boolean {
  return Object.prototype.toString.call(input) === "[object Object]" && input.limit === undefined;
}

async function* wholePages(pages: AsyncIterable<KvPage>): AsyncGenerator<KvPage, void, undefined> {
  for await (const page of pages) {
    checkWhole(page);
    yield page;
  }
}

/** A live query has one result at a time, so it cannot join pages. */
function checkWhole({ next }: KvPage): void {
  if (next !== undefined)
    throw new ViewstampError("InvalidInput", "the keys exceed one page of list.live: use watch or mirror, or a limit");
}
