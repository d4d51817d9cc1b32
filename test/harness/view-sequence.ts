// Compares the views that a cluster went through with those that a scenario expects.

/** An expected view that ends with `?` may be absent, because it depends on a race. */
export function assertViews(actual: readonly string[], expected: readonly string[]): void {
  if (!matches(actual, expected))
    throw new Error(`the views were ${actual.join(", ")}; expected ${expected.join(", ")}`);
}

function matches(actual: readonly string[], [next, ...rest]: readonly string[]): boolean {
  if (next === undefined) return actual.length === 0;
  if (next.endsWith("?") && matches(actual, rest)) return true;
  return actual[0] === next.replace(/\?$/, "") && matches(actual.slice(1), rest);
}
