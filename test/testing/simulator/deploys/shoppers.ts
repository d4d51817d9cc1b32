// The clients of a generated deploy, and the reference: a plain map of every row that a client was told of.
import { isDeepStrictEqual } from "node:util";
import { MachineError } from "../../../../src/kernel/protocol/errors.ts";
import type { ClientProcess, Workload } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Build } from "./edits.ts";

export interface Row {
  readonly price?: number;
  readonly ticket?: number;
  readonly by?: string;
  readonly isGuarded?: boolean;
  readonly settledBy?: string;
  readonly extras?: readonly { readonly note?: string }[];
}

/** Longer than any deploy. */
const UNTIL_SWITCH = { timeoutMs: 600_000 };

export class Shoppers implements Workload {
  answered = 0;
  isDone = false;
  /** Set once a member knows the new input field, and will stay. From then on, a client without it sends it too. */
  isFieldDeployed = false;
  /** How many of those calls were refused, because they came before the switch. */
  refusedFields = 0;
  readonly seen = new Map<string, { readonly row: Row; readonly at: number }>();
  /** The errors of calls, other than the machine's refusals. */
  readonly failures: string[] = [];
  /** The ids of commands that have failed for certain. */
  readonly #undone: string[] = [];
  readonly #notes = new Map<string, string>();
  readonly #buildOf: (client: number) => Build;
  readonly #now: () => number;
  readonly #violated: (text: string) => void;
  #made = 0;

  constructor(buildOf: (client: number) => Build, now: () => number, violated: (text: string) => void) {
    this.#buildOf = buildOf;
    this.#now = now;
    this.#violated = violated;
  }

  /** The second lane waits for the switch, and shares its client with the first. */
  begin(client: ClientProcess): Promise<void>[] {
    return [this.#repeat(client, () => this.#oldCall(client)), this.#repeat(client, () => this.#newCall(client))];
  }

  saw(id: string, row: Row): void {
    const before = this.seen.getOrInsert(id, { row, at: this.#now() });
    if (!isDeepStrictEqual(before.row, row))
      this.#violated(`the row ${id} was ${JSON.stringify(before.row)}, and is ${JSON.stringify(row)}`);
  }

  forgetSince(moment: number): void {
    for (const [id, { at }] of this.seen) if (at >= moment) this.seen.delete(id);
    this.#undone.length = 0;
  }

  /** `rows` is the final state. */
  check(rows: Map<string, Row>): void {
    for (const id of this.seen.keys()) this.saw(id, rows.get(id));
    for (const id of this.#undone) if (rows.has(id)) this.#violated(`${id} has failed, and has a row`);
    const tickets = [...rows.values()].flatMap(({ ticket }) => ticket ?? []).sort((a, b) => a - b);
    if (tickets.some((ticket, at) => ticket !== 101 + at)) this.#violated(`the tickets are ${tickets}`);
    for (const [id, { by, isGuarded, settledBy = "the server", extras }] of rows) {
      if ((isGuarded && by === "eve") || settledBy !== "the server") this.#violated(`${id} has passed by its allow`);
      if (extras?.[0].note !== this.#notes.get(id)) this.#violated(`${id} has lost its note`);
    }
  }

  died(): void {}

  judge(): void {}

  open(): string {
    return "a call does not end";
  }

  async #repeat({ random, sleep }: ClientProcess, call: () => Promise<unknown>): Promise<void> {
    while (!this.isDone) {
      await call();
      await sleep(random.pick([0, 100, 400, 900]) * random.fraction());
    }
  }

  async #oldCall(client: ClientProcess): Promise<unknown> {
    const { core, random } = client;
    const subject = random.pick(["ada", "ada", "eve"]);
    const choice = random.fraction();
    if (choice < 0.15) return this.#command(client, "settle", (id) => id, random.chance(0.5) ? { subject } : {});
    // No version knows this field, so it must not make the call wait.
    const junk = random.chance(0.2) ? { junk: 1 } : {};
    const input = (id: string) => ({ id, size: "small", extras: [{ name: "bow", ...junk }], ...junk });
    if (choice < 0.95) return this.#command(client, "order", input, { subject });
    await core.ask("shop", "echo", input("echo")).catch((error) => this.#failed("echo", error));
    const rows = await core.ask("shop", "rows", undefined).catch((error) => this.#failed("rows", error));
    for (const [id, row] of (rows as [string, Row][]) ?? []) this.saw(id, row);
  }

  async #newCall(client: ClientProcess): Promise<unknown> {
    const { core, random, number, sleep } = client;
    await sleep(400);
    if (number === 1 && this.isFieldDeployed) return this.#callByName(client);
    const edit = random.pick(["none", ...Object.keys(this.#buildOf(number).edits)]);
    const options = { ...UNTIL_SWITCH, subject: "ada" };
    if (edit === "command") return this.#command(client, "gift", (id) => id, options);
    if (edit === "query") return core.ask("shop", "count", undefined, options).catch((e) => this.#failed("count", e));
    if (edit === "input value")
      return this.#command(client, "order", (id) => ({ id, size: "large", extras: [{ name: "bow" }] }), options);
    if (edit !== "input field") return;
    const input = (id: string) => ({
      id,
      size: "small",
      extras: [{ name: "card", note: this.#notes.getOrInsert(id, id) }],
    });
    return this.#command(client, "order", input, options);
  }

  /** The first client has no edited definition, so to a node its calls are those of a caller by name. */
  async #callByName(client: ClientProcess): Promise<void> {
    const { core, random } = client;
    const id = `by name ${++this.#made}`;
    const input = { id, size: "small", extras: [{ name: "card", note: this.#notes.getOrInsert(id, id) }], junk: 1 };
    try {
      if (random.chance(0.5)) await core.execute("shop", "order", input, { subject: "ada" });
      else if (((await core.ask("shop", "echo", input)) as Row).extras[0].note !== id)
        this.#violated(`the query ${id} has lost its note`);
    } catch (error) {
      if (error.code !== "WrongMachine") return this.#failed(id, error);
      this.refusedFields++;
      this.#undone.push(id);
    }
  }

  async #command({ core }: ClientProcess, name: string, input: (id: string) => unknown, options): Promise<void> {
    const id = `${name} ${++this.#made}`;
    try {
      const { price } = (await core.execute("shop", name, input(id), options)) as Row;
      this.answered++;
      const { row } = this.seen.get(id) ?? {};
      if (row !== undefined && row.price !== price) this.#violated(`${id} costs ${price}, but its row ${row.price}`);
    } catch (error) {
      if (!error.outcomeUnknown) this.#undone.push(id);
      if (!(error instanceof MachineError) && error.code !== "NotAllowed") this.#failed(id, error);
    }
  }

  #failed(call: string, error: Error): undefined {
    this.failures.push(`${call}: ${error.message}`);
  }
}
