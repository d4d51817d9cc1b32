// Tracks which calls, and which fields and variants of their inputs, have never been part of a successful call.
import type { Loose } from "../services/jobs/support.ts";
import { eachPart, partsOf, schemasOf } from "./schemas.ts";

/** The parts of a schema with which no call can succeed. */
const REFUSED = [
  // One schema of the gateway serves all feature levels.
  /^~system 1 command gateway(<create>|<call>\.lease|.*\.key\.(budgetBytes|acks))/,
  /^~system [12] command gateway<commit>/,
  // The lower levels check a commit with earlier schemas, which refuse these fields.
  /^~system [345] command commit\.(jobs\[\]\.(maxBackoffMs|jitter)|writes\[\]<.*>\.(ttlMs=null|keep=|neverEarly=))/,
  /^~system [3456] command commit\.(jobs\[\]\.(tags|parts)|outcome\.parts)/,
  // A child has the schema of any job, with a further check.
  /<child>\.job\.debounce/,
];

export class Inputs {
  readonly #schemas: Map<string, Loose>;
  readonly #unused = new Set<string>();
  readonly #known = new Set<string>();

  constructor(build: Loose) {
    this.#schemas = schemasOf(build);
    for (const [call, schema] of this.#schemas) this.resolved(schema, call);
  }

  get unused(): string[] {
    return [...this.#unused];
  }

  /** The unused parts without the fields that the next version has too. */
  get required(): string[] {
    const inNextVersion = (part: string) => part.replace(/\d+/, (version) => `${Number(version) + 1}`);
    return this.unused.filter((part) => this.#schemas.has(part) || !this.#known.has(inNextVersion(part)));
  }

  /** `call` is a `callKey`. */
  succeeded(call: string, input: unknown): void {
    if (this.#unused.size === 0) return;
    this.used(call);
    eachPart(this.#schemas.get(call), input, call, this);
  }

  used(path: string): void {
    this.#unused.delete(path);
  }

  resolved(schema: Loose, path: string): void {
    if (this.#known.has(path)) return;
    for (const part of [path, ...partsOf(schema, path)]) {
      this.#known.add(part);
      if (!REFUSED.some((pattern) => pattern.test(part))) this.#unused.add(part);
    }
  }
}
