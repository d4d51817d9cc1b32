/**
 * A restored field that is overwritten before anything has read it leaves no trace, so no change can be in it twice.
 * @module
 */
import type { Snapshot } from "./restoring.ts";
import { StaleField } from "./stale-field.ts";
import { isInspecting } from "./watched-data.ts";

interface Unread {
  readonly field: StaleField;
  /** Those whose values of the field nothing has read. */
  readonly snapshots: Snapshot[];
}

export class UnreadFields {
  readonly #byObject: Map<object, Map<string, Unread>> = new Map();

  /** Call when the snapshot's fields have just been restored. It loses each one that is overwritten unread. */
  watch(snapshot: Snapshot): void {
    const { target, fields = [] } = snapshot;
    for (const key of fields) {
      const snapshots = this.#byObject.get(target)?.get(key)?.snapshots ?? [];
      this.stop(target, key);
      if (!Object.hasOwn(target, key)) continue;
      const field = StaleField.watch(target, key, {
        read: () => this.stop(target, key),
        written: () => {
          // The next step's result is being restored.
          if (isInspecting) return;
          this.stop(target, key);
          for (const one of snapshots) one.ignore(key);
        },
      });
      if (field === undefined) continue;
      snapshots.push(snapshot);
      this.#byObject.set(target, (this.#byObject.get(target) ?? new Map()).set(key, { field, snapshots }));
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
