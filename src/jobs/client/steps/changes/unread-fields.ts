/**
 * A restored field that is overwritten before anything has read it leaves no trace, so no change can be in it twice.
 * @module
 */
import type { Snapshot } from "./restoring.ts";
import { StaleField } from "./stale-field.ts";
import { isInspecting } from "./watched-data.ts";

interface Unread {
  readonly field: StaleField;
  /** The steps whose values of the field nothing has read. */
  readonly restored: { readonly step: string; readonly snapshot: Snapshot }[];
}

export class UnreadFields {
  readonly #byObject: Map<object, Map<string, Unread>> = new Map();
  readonly #hasSettled: (step: string) => boolean;

  constructor(hasSettled: (step: string) => boolean) {
    this.#hasSettled = hasSettled;
  }

  /** Call when the snapshot's fields have just been restored. It loses each one that is overwritten unread. */
  watch(step: string, snapshot: Snapshot): void {
    const { target, fields = [] } = snapshot;
    for (const key of fields) {
      const restored = this.#byObject.get(target)?.get(key)?.restored ?? [];
      this.stop(target, key);
      if (!Object.hasOwn(target, key)) continue;
      const field = StaleField.watch(target, key, {
        read: () => this.stop(target, key),
        written: () => {
          // The next step's result is being restored.
          if (isInspecting) return;
          this.stop(target, key);
          // Until a step has settled, the handler may be repeating a write that came before the step's.
          for (const one of restored) if (this.#hasSettled(one.step)) one.snapshot.ignore(key);
        },
      });
      if (field === undefined) continue;
      restored.push({ step, snapshot });
      this.#byObject.set(target, (this.#byObject.get(target) ?? new Map()).set(key, { field, restored }));
    }
  }

  /** Makes the field plain again. */
  stop(target: object, key: string): void {
    const fields = this.#byObject.get(target);
    fields?.get(key)?.field.restore();
    fields?.delete(key);
  }

  end(): void {
    for (const [target, fields] of this.#byObject) for (const key of fields.keys()) this.stop(target, key);
  }
}
