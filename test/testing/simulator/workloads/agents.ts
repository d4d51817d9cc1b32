/**
 * Agents as a load, on the real jobs client. Each client adds one job, which calls a machine, streams, and has large
 * values. It checks rules 41 and 42, which concern what clients get.
 * @module
 */

import { type MachineClient, typedClient } from "../../../../src/kernel/client/connect.ts";
import { hasCode } from "../../../../src/kernel/protocol/errors.ts";
import type { JobClient } from "../../../../src/services/jobs/client/client.ts";
import { PermanentError } from "../../../../src/services/jobs/client/failures.ts";
import type { DurableJob } from "../../../../src/services/jobs/client/work-types.ts";
import type { ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { AGENT_QUEUE, END_QUEUE } from "../rules/agents.ts";
import { insist, jobClientOf, withPlainStack } from "./jobs.ts";
import type { Load, LoadFactory } from "./load.ts";
import { type Tester, tester } from "./tester-machine.ts";

/** With the plan's `maxBodyBytes`, the last two travel in several parts. */
const SIZES = [10, 10, 14_000, 26_000];
const WORDS = 4;
/** The tester counts executions by op, and the other loads use smaller ones. */
const FIRST_OP = 1e9;
const PATIENT = { timeoutMs: Infinity };

/** What a reader of a stream has, and where it resumes. */
interface Reader {
  readonly shown: string[];
  after?: string;
}

export const agentLoad: LoadFactory = ({ plan, violated }) =>
  plan.hasAgents ? new AgentLoad(plan.seed, violated) : undefined;

class AgentLoad implements Load {
  readonly extraMs = 30_000;
  answered = 0;
  readonly #random: Random;
  readonly #violated: Violated;
  #tries = 0;

  constructor(seed: number, violated: Violated) {
    this.#random = new Random(seed).fork("values of agents");
    this.#violated = violated;
  }

  begin(client: ClientProcess): Promise<void>[] {
    return [this.#lane(client, jobClientOf(client))];
  }

  async #lane(client: ClientProcess, jobs: JobClient): Promise<void> {
    const random = client.random.fork("lane");
    const id = `${client.number}`;
    await client.sleep(random.pick([0, 500, 2000]));
    await insist(client, () => jobs.configure(AGENT_QUEUE, { onEnd: END_QUEUE }));
    const handler = (job: DurableJob) => this.#handle(client, job).catch(withPlainStack);
    const worker = jobs.work(AGENT_QUEUE, handler, { concurrency: 2, onError() {} });
    await insist(client, () => jobs.add(AGENT_QUEUE, this.#valueOf(id, "data"), { id, attempts: 1000, backoffMs: 0 }));

    const send = () => jobs.send(AGENT_QUEUE, id, "message", this.#valueOf(id, "message"));
    const sent = client.sleep(random.pick([0, 300, 1000])).then(() => insist(client, send));
    const reader: Reader = { shown: [] };
    await this.#read(client, jobs, id, reader, random.integer(1, 4));
    if (random.chance(0.3)) {
      await insist(client, () => jobs.cancel(AGENT_QUEUE, id));
      await client.sleep(random.pick([0, 300]));
      if (random.chance(0.7)) await insist(client, () => jobs.retry(AGENT_QUEUE, id));
    }
    await Promise.all([
      sent,
      this.#read(client, jobs, id, reader, Infinity),
      this.#read(client, jobs, id, { shown: [] }, Infinity),
      random.chance(0.5) ? this.#watch(client, jobs, id) : this.#awaitResult(client, jobs, id),
    ]);
    this.answered++;
    await worker.close();
  }

  async #handle(client: ClientProcess, job: DurableJob): Promise<string> {
    const { id } = job;
    const { add } = typedClient(client.core, tester) as MachineClient<Tester>;
    const charge = async (number: number): Promise<void> => {
      const op = FIRST_OP + 10 * Number(id) + number;
      const { total } = await job.call(`charge ${number}`, add, { op, name: `agent ${id}`, by: 1 });
      if (total !== number) this.#violated(44, `call ${number} of ${id} gives the total ${total}`);
    };
    this.#check(id, "data", job.data);
    await charge(1);
    const words = await job.stream("answer", () => this.#words(client), { attempts: 3, backoffMs: 10 });
    if (!isOneTry(words)) this.#violated(41, `the stream step of ${id} gives ${words}`);
    this.#check(id, "step", await job.step("step", () => this.#valueOf(id, "step")));
    // A job that is cancelled refuses its message, and may be retried afterwards.
    const message = await job.waitFor("message", { timeoutMs: 3000 });
    if (message !== undefined) this.#check(id, "message", message);
    await charge(2);
    if (this.#random.fork(`${id} fails`).chance(0.2)) throw new PermanentError("planned");
    return this.#valueOf(id, "result");
  }

  /** Each try has words of its own. */
  async *#words({ sleep }: ClientProcess): AsyncGenerator<string> {
    const number = ++this.#tries;
    const random = this.#random.fork(`try ${number}`);
    for (let index = 0; index < WORDS; index++) {
      yield `${number}.${index}`;
      await sleep(random.pick([0, 30, 150]));
      if (random.chance(0.1)) withPlainStack(new Error("planned"));
    }
  }

  /** Applies up to `count` events. */
  async #read(client: ClientProcess, jobs: JobClient, id: string, reader: Reader, count: number): Promise<void> {
    const { shown } = reader;
    const end = await insist(client, async () => {
      for await (const event of jobs.read<string>(AGENT_QUEUE, id, { after: reader.after, ...PATIENT })) {
        if (event.keep > shown.length) this.#violated(41, `a reader of ${id} is to keep ${event.keep} of ${shown}`);
        shown.splice(event.keep, Infinity, ...event.values);
        reader.after = event.position;
        if (event.end !== undefined || --count === 0) return event.end;
      }
      return undefined;
    });
    // After a retry, the step may have been recorded since the end that the reader has seen.
    if (end === undefined || (end === "cancelled" && shown.length === 0)) return;
    const recorded = await insist(client, () => jobs.stepResult<string[]>(AGENT_QUEUE, id, "answer"));
    if (!isOneTry(shown) || `${shown}` !== `${recorded}`)
      this.#violated(41, `a reader of ${id}, which is ${end}, has ${shown} and not ${recorded}`);
  }

  async #watch(client: ClientProcess, jobs: JobClient, id: string): Promise<void> {
    const { state, result } = (await insist(client, () => Array.fromAsync(jobs.watch(AGENT_QUEUE, id, PATIENT)))).at(
      -1,
    )!;
    if (state === "done") this.#check(id, "result", result);
  }

  #awaitResult(client: ClientProcess, jobs: JobClient, id: string): Promise<void> {
    return insist(client, async () => {
      try {
        this.#check(id, "result", await jobs.result(AGENT_QUEUE, id));
      } catch (error) {
        if (hasCode(error, "JobDataDropped", "JobNotFound")) this.#violated(42, `waiting for ${id} ends with ${error}`);
        else if (!hasCode(error, "JobFailed", "JobCancelled")) throw error;
      }
    });
  }

  /** The reference: a value follows from its name alone, and no two of its parts are alike. */
  #valueOf(id: string, what: string): string {
    const size = this.#random.fork(`${id} ${what}`).pick(SIZES);
    return Array.from({ length: Math.ceil(size / 500) }, (_, index) => `${id} ${what} ${index}`.padEnd(500))
      .join("")
      .slice(0, size);
  }

  #check(id: string, what: string, value: unknown): void {
    if (value !== this.#valueOf(id, what)) this.#violated(42, `the ${what} of ${id} is ${`${value}`.slice(0, 30)}`);
  }
}

function isOneTry(words: readonly string[]): boolean {
  const [number] = words[0]?.split(".") ?? [];
  return words.length === WORDS && words.every((word, index) => word === `${number}.${index}`);
}
