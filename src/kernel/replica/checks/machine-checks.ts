/**
 * Wraps a user's machine so that it warns of two common mistakes: a restored state that lacks a field which `init` has,
 * and a state with values that a snapshot cannot store (docs/guides/state-machines.md). The wrapped machine gives the
 * same replies and reaches the same state as the original.
 * @module
 */
import { isBuiltIn } from "../../machine/definitions/built-in.ts";
import { CHECKS } from "../../machine/definitions/define.ts";
import type { AnyMachine } from "../../machine/definitions/definition.ts";
import type { Parts } from "../../machine/definitions/parts.ts";
import { rowsOf } from "../../machine/tables/table.ts";
import { suggestion } from "../../util/spelling.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { flawsOf } from "./state-flaws.ts";

const MAX_NAMED_FLAWS = 5;

export class MachineChecks {
  readonly #warn: (text: string) => void;
  /** The keys of the warnings already given. The machine definitions bound their number. */
  readonly #reported: Set<string> = new Set();

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  /** Returns a copy of `machine` with the checks added. The newest version's `checks` apply to all its versions. */
  of(machine: AnyMachine): AnyMachine {
    return this.#checked(machine, machine.checks ?? {});
  }

  #checked(machine: AnyMachine, checks: NonNullable<AnyMachine["checks"]>): AnyMachine {
    if (isBuiltIn(machine)) return machine;
    const original = machine as unknown as Parts;
    const of = `of machine "${machine.name}"`;
    // An unknown check only warns: a later release may define it, and the program must still start after a rollback.
    for (const name of Object.keys(machine.checks ?? {}).filter((name) => !CHECKS.includes(name)))
      this.#warnOnce(`${name} ${of}`, `checks ${of} has the unknown name "${name}"; ${suggestion(CHECKS, name)}`);
    const changes: Record<string, unknown> = {
      ...(machine.previous && { previous: this.#checked(machine.previous, checks) }),
      ...(checks.fields !== false && { checkFields: this.#checkFields.bind(this, original) }),
      ...(checks.state !== false && !machine.snapshot && { checkState: this.#checkState.bind(this, original) }),
    };
    const properties = { ...Object.getOwnPropertyDescriptors(machine), ...Object.getOwnPropertyDescriptors(changes) };
    return Object.freeze(Object.defineProperties({}, properties)) as AnyMachine;
  }

  #checkState(machine: Parts, state: object, after: "init" | "migrate"): void {
    const flaws: string[] = [];
    // A proxy in the state may throw.
    unlessThrown(() => {
      for (const flaw of flawsOf(state)) if (flaws.push(flaw) === MAX_NAMED_FLAWS) break;
    });
    if (flaws.length === 0) return;
    const version = `version ${machine.version} of machine "${machine.name}"`;
    const text = `after ${after}, the state of ${version} is not plain data: ${flaws.join("; ")}`;
    this.#report(
      "state",
      `${after} of ${version}`,
      `${text}. Keep plain data in the state, and compute the rest in functions`,
    );
  }

  /** Warns if a field was added to `init` without a new version. A missing table is an error, reported elsewhere. */
  #checkFields({ name, version, since = version, init }: Parts, state: object): void {
    const subject = `version ${version} of machine "${name}"`;
    const missing = plainFieldsOf(init).filter((field) => !(field in state));
    if (missing.length === 0) return;
    const text = `init of ${subject} has ${missing.map((field) => JSON.stringify(field)).join(", ")}, which`;
    const rest = `the stored state lacks, so handlers read undefined: write version: ${version + 1} and since: ${since}`;
    this.#report("fields", subject, `${text} ${rest}`);
  }

  #report(check: "fields" | "state", subject: string, text: string): void {
    this.#warnOnce(
      `${check} ${subject}`,
      `${text}. If this is intended, add checks: { ${check}: false } to the machine`,
    );
  }

  #warnOnce(finding: string, text: string): void {
    if (this.#reported.has(finding)) return;
    this.#reported.add(finding);
    try {
      this.#warn(text);
    } catch {
      // An exception from `warn` must not fail the command, or this replica would diverge from the others.
    }
  }
}

/** Returns the fields of the initial state, except tables and `undefined` fields, which read the same if missing. */
function plainFieldsOf(init: () => object): string[] {
  try {
    const state = init();
    const fields = Symbol.iterator in state ? [] : Object.entries(state);
    return fields.flatMap(([field, value]) => (value === undefined || rowsOf(value) ? [] : field));
  } catch {
    // An old version that is only migrated from needs no working `init`.
    return [];
  }
}
