/**
 * Describes at the type level how a value changes when it is sent in a call or a notice: each `Buffer` in it arrives as
 * a plain `Uint8Array`.
 * @module
 */

/**
 * A value as a call or a notice delivers it: each `Buffer` in it arrives as a `Uint8Array`.
 * @internal
 */
export type Carried<Value> = [WithoutBuffers<Value>] extends [Value] ? Value : WithoutBuffers<Value>;

/** Detects a `Buffer` by its method `readUInt8`, so that users need not install `@types/node`. */
type WithoutBuffers<Value> = Value extends { readonly readUInt8: unknown } & Uint8Array<infer Memory>
  ? Uint8Array<Memory>
  : Value extends string | number | bigint | boolean | Uint8Array | Date | ((...args: never) => unknown)
    ? Value
    : Value extends ReadonlyMap<infer Key, infer Item>
      ? Value extends Map<Key, Item>
        ? Map<WithoutBuffers<Key>, WithoutBuffers<Item>>
        : ReadonlyMap<WithoutBuffers<Key>, WithoutBuffers<Item>>
      : Value extends ReadonlySet<infer Item>
        ? Value extends Set<Item>
          ? Set<WithoutBuffers<Item>>
          : ReadonlySet<WithoutBuffers<Item>>
        : Value extends readonly unknown[]
          ? ItemsWithoutBuffers<Value>
          : Value extends object
            ? { [Name in keyof Value]: WithoutBuffers<Value[Name]> }
            : Value;

/** Only tuples use a mapped type. TypeScript expands a mapped array eagerly, which never ends on a recursive type. */
type ItemsWithoutBuffers<Items extends readonly unknown[]> = Items[number][] extends Items
  ? Items extends unknown[]
    ? WithoutBuffers<Items[number]>[]
    : readonly WithoutBuffers<Items[number]>[]
  : { [Index in keyof Items]: WithoutBuffers<Items[Index]> };

/**
 * `unknown` if `Value` is known to contain a `Buffer`. Otherwise, also for a generic `Value`, no value has this type.
 * @internal
 */
export type IfBuffersIn<Value> = [WithoutBuffers<Value>] extends [Value] ? never : unknown;
