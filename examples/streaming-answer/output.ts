/**
 * The text that a job's steps stream, stored as numbered keys so that any copy can read it from any point.
 * @module
 */
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { type App, ViewstampError } from "viewstamp";
import { PermanentError, RetryAfter, type RunningJob } from "viewstamp/jobs";
import { entriesOf, type KvChange, type KvEntry } from "viewstamp/kv";

/** `append` adds to a step's text, and `restart` empties it. */
type Piece = { type: "restart"; step: string } | { type: "append"; step: string; text: string };
type Ending = (typeof ENDINGS)[number];
/** A piece's `id` is the version of its key, which is never reused. `reset` empties the text of every step. */
export type Update = (Piece & { id: number }) | { type: "reset" } | { type: "end"; ending: Ending };

export interface Output {
  /** Runs a step that streams the texts of `generate`, and returns them joined. */
  step(job: RunningJob, name: string, generate: () => AsyncIterable<string>): Promise<string>;
  /**
   * Yields what follows the piece whose id is `after`, until the job ends. If there is no such piece, it starts over.
   */
  read(id: string, after: number, signal: AbortSignal): AsyncGenerator<Update>;
}

export interface OutputOptions {
  /** The pause between two writes of a step. */
  everyMs?: number;
  /** How many characters a job may store, over all its attempts. */
  maxLength?: number;
}

const CLEAN_UP_MS = 600_000;
/** JSON takes up to six characters for one, and a value may have 65,536. */
const PIECE_LENGTH = 10_000;
const ENDINGS = ["done", "failed", "cancelled", "gone"] as const;

export function createOutput(app: App, queue: string, options: OutputOptions = {}): Output {
  const { everyMs = 100, maxLength = 500_000 } = options;
  const cleanUps = `${queue}.clean-up`;

  /** `addedAt` tells two jobs with the same id apart. */
  async function prefixOf(id: string): Promise<string | undefined> {
    const job = await app.jobs.get(queue, id);
    return job && `output/${encodeURIComponent(queue)}/${encodeURIComponent(id)}/${job.addedAt}/`;
  }

  // The output lives as long as its job. A TTL would cut the output of a job that waits, or is retried days later.
  app.jobs.work(cleanUps, async ({ data: { id, prefix } }) => {
    if ((await prefixOf(id)) === prefix) throw new RetryAfter(CLEAN_UP_MS);
    await app.kv.deletePrefix(prefix);
  });

  /** The head key keeps an old attempt out. Its version is checked, because a `fence` would outlive the key. */
  async function store(job: RunningJob, prefix: string, piece: Piece): Promise<void> {
    const [key, value] = [`${prefix}head`, JSON.stringify(piece)];
    for (;;) {
      job.signal.throwIfAborted();
      const head = await app.kv.get(key);
      const [token = "0", count = "0", stored = "0"] = head ? String(head.value).split(" ") : [];
      const length = Number(stored) + value.length;
      if (BigInt(token) > job.token) throw new ViewstampError("Fenced", "a later attempt writes this output");
      if (length > maxLength) throw new PermanentError(`the output exceeds ${maxLength} characters`);
      const { done } = await app.commit({
        checks: [{ key, version: head?.version ?? 0 }],
        writes: [
          { key, value: `${job.token} ${Number(count) + 1} ${length}` },
          { key: `${prefix}pieces/${count.padStart(9, "0")}`, value },
        ],
        // Added with the first write, so that no crash can leave keys without their clean-up.
        jobs: head ? [] : [{ queue: cleanUps, data: { id: job.id, prefix }, delayMs: CLEAN_UP_MS, attempts: 100 }],
      });
      if (done) return;
    }
  }

  /** Returns only when all the text is stored, so a recorded step has its whole output. */
  async function write(job: RunningJob, step: string, generate: () => AsyncIterable<string>): Promise<string> {
    const prefix = await prefixOf(job.id);
    if (prefix === undefined) throw new ViewstampError("JobNotFound", "the job has been deleted");
    await store(job, prefix, { type: "restart", step });
    // The stream reads ahead, so that one write takes all that has come since the last.
    const texts = Readable.from(generate(), { highWaterMark: 1000, signal: job.signal });
    let whole = "";
    for await (const first of texts) {
      let at = whole.length;
      for (let text = first; text !== null; text = texts.read()) whole += text;
      for (; at < whole.length; at += PIECE_LENGTH)
        await store(job, prefix, { type: "append", step, text: whole.slice(at, at + PIECE_LENGTH) });
      await sleep(everyMs);
    }
    return whole;
  }

  async function* read(id: string, after: number, signal: AbortSignal): AsyncGenerator<Update> {
    const prefix = await prefixOf(id);
    if (prefix === undefined) return yield { type: "end", ending: "gone" };
    let last = after;
    function* unseen(entries: readonly KvChange[]): Generator<Update> {
      for (const { value, version } of entries) {
        if (value === undefined || version <= last) continue;
        last = version;
        yield { ...JSON.parse(String(value)), id: version };
      }
    }
    function* catchUp(all: readonly KvEntry[]): Generator<Update> {
      if (!all.some(({ version }) => version === last)) {
        last = 0;
        yield { type: "reset" };
      }
      yield* unseen(all);
    }

    const watching = new AbortController();
    const pieces = { prefix: `${prefix}pieces/` };
    const until = { signal: AbortSignal.any([signal, watching.signal]) };
    const result = app.jobs.result(queue, id, until).catch((error) => error);
    void result.then(() => watching.abort());
    try {
      // A copy that is cut off from the cluster gives up, so that its readers try another.
      for await (const batch of app.kv.watch({ ...pieces, ...until, timeoutMs: 5000 }))
        yield* batch.type === "snapshot" ? catchUp(batch.entries) : unseen(batch.changes);
      signal.throwIfAborted();
      const state = (await app.jobs.get(queue, id))?.state ?? "gone";
      const ending = ENDINGS.find((one) => one === state);
      if (!ending) throw new Error(`job ${id} is ${state}; read again`, { cause: await result });
      // The news of the job's end can overtake its last pieces.
      const all: KvEntry[] = [];
      for await (const entry of entriesOf(app.kv, pieces, { signal })) all.push(entry);
      // The clean-up has deleted nothing if the job still exists.
      if ((await prefixOf(id)) !== prefix) return yield { type: "end", ending: "gone" };
      yield* catchUp(all);
      yield { type: "end", ending };
    } finally {
      watching.abort();
    }
  }

  return { step: (job, name, generate) => job.step(name, () => write(job, name, generate)), read };
}
