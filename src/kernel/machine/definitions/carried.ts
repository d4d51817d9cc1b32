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

/** A `Buffer` is recognized by a method, so that programs need no types of Node. */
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

/** A mapped array is expanded at once, which never ends for a recursive type. So only tuples are mapped. */
type ItemsWithoutBuffers<Items extends readonly unknown[]> = Items[number][] extends Items
  ? Items extends unknown[]
    ? WithoutBuffers<Items[number]>[]
    : readonly WithoutBuffers<Items[number]>[]
  : { [Index in keyof Items]: WithoutBuffers<Items[Index]> };

/**
 * No value has this type unless `Value` is known to contain a `Buffer`, so a generic one never does.
 * @internal
 */
export type IfBuffersIn<Value> = [WithoutBuffers<Value>] extends [Value] ? never : unknown;
