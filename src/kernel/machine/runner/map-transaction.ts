/**
 * Undoes a failed handler's changes in a machine that defines its own `snapshot`. The kernel cannot track arbitrary
 * objects in such a state. So the undo works only if the state consists of `VersionedMap`s and primitive values.
 * @module
 */
import { isBareMap, Recording } from "../../util/versioned-map.ts";
import type { HandlerRules } from "../handlers/rules.ts";
import { kindOf } from "../plain/data.ts";

type Field = readonly [PropertyKey, PropertyDescriptor];

export class MapTransaction {
  readonly #state: object;
  readonly #fields: readonly Field[];
  /** `undefined` once the transaction has ended. */
  #recording: Recording | undefined = new Recording();

  /**
   * Returns `undefined` unless the state consists only of `VersionedMap`s and primitives. Undoing only a part of the
   * changes would leave an inconsistent state.
   */
  static begin(state: object, rules: HandlerRules): MapTransaction | undefined {
    if (isBareMap(state)) return new MapTransaction(state, [], [state]);
    if (kindOf(state) !== "Object") return undefined;
    const fields = fieldsOf(state);
    const maps: unknown[] = fields.filter(([, field]) => !isPlainField(field, rules)).map(([, { value }]) => value);
    return maps.length > 0 && maps.every(isBareMap) ? new MapTransaction(state, fields, maps) : undefined;
  }

  private constructor(state: object, fields: readonly Field[], maps: readonly unknown[]) {
    this.#state = state;
    this.#fields = fields;
    for (const map of maps) this.#recording?.include(map);
  }

  commit(): void {
    this.#finish("keep");
  }

  /** Undoes the changes, unless they were committed. */
  end(): void {
    if (this.#recording === undefined) return;
    this.#finish("undo");
    const now = fieldsOf(this.#state);
    const isSame = ([key, { value }]: Field, at: number): boolean =>
      key === now[at]![0] && Object.is(value, now[at]![1].value);
    if (now.length === this.#fields.length && this.#fields.every(isSame)) return;
    for (const [key] of now) Reflect.deleteProperty(this.#state, key);
    for (const [key, field] of this.#fields) Reflect.defineProperty(this.#state, key, field);
  }

  #finish(outcome: "keep" | "undo"): void {
    this.#recording?.end(outcome);
    this.#recording = undefined;
  }
}

/** True if the field is a primitive that can be restored. A getter cannot be: its value may be stored anywhere. */
function isPlainField(field: PropertyDescriptor, { undoesScalars, undoesPrimitives }: HandlerRules): boolean {
  if (undoesPrimitives) return "value" in field && Object(field.value) !== field.value;
  const type = typeof field.value;
  return undoesScalars && (type === "number" || type === "string" || type === "boolean" || type === "bigint");
}

function fieldsOf(state: object): Field[] {
  return Reflect.ownKeys(state).map((key) => [key, Object.getOwnPropertyDescriptor(state, key)!]);
}
