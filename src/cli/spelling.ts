/**
 * Suggestions for misspelled commands and options.
 * @module
 */

export function kebab(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** The name that `given` probably means: one typo away, in camel case, or without its last word (`timeout`). */
export function nearest(names: readonly string[], given: string): string | undefined {
  const wanted = kebab(given);
  const longer = wanted.length > 2 ? names.find((name) => name.startsWith(`${wanted}-`)) : undefined;
  return names.find((name) => isOneEditApart(name, wanted)) ?? longer;
}

function isOneEditApart(a: string, b: string): boolean {
  let start = 0;
  while (start < a.length && a[start] === b[start]) start++;
  const [restA, restB] = [a.slice(start), b.slice(start)];
  const swapped = restA[0] === restB[1] && restA[1] === restB[0] && restA.slice(2) === restB.slice(2);
  return swapped || restA.slice(1) === restB.slice(1) || restA.slice(1) === restB || restA === restB.slice(1);
}
