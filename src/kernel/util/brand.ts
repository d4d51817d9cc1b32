/**
 * Makes `instanceof` work across copies of this package. A process can load both the `import` and the `require` build,
 * and each has its own classes.
 * @module
 */

/** Makes `instanceof type` true for this class's instances from any copy of the package. Subclasses are unaffected. */
export function brand(type: { readonly prototype: object }, name: string): void {
  const tag = Symbol.for(`viewstamp.${name}`);
  Object.defineProperty(type.prototype, tag, { value: true });
  // Bundlers rename classes, and stack traces show the class name.
  Object.defineProperty(type, "name", { value: name });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && value !== type.prototype && tag in value;
    },
  });
}
