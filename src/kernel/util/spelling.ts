/**
 * Finds the name that a user probably meant, for the "did you mean" in an error about a misspelled command or option.
 * @module
 */

const MAX_NAME_LENGTH = 64;

export function kebab(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/**
 * The name that `given` probably means. Case, punctuation and a final `Ms` are ignored. The rules, best first: a typing
 * error (`singal`), a missing last word (`max-hold`), two typing errors in a long name, and a longer form
 * (`abortSignal`).
 */
export function nearest(names: readonly string[], given: string): string | undefined {
  const text = letters(given);
  const isNear = (edits: number, name: string): boolean =>
    isWithin(edits, text, letters(name)) || isWithin(edits, text, stem(name));
  return (
    names.find((name) => isNear(0, name)) ??
    names.find((name) => isNear(1, name)) ??
    names.find((name) => given.length > 2 && kebab(name).startsWith(`${kebab(given)}-`)) ??
    names.find((name) => stem(name).length > 6 && isNear(2, name)) ??
    names.find((name) => stem(name).length > 5 && text.includes(stem(name)))
  );
}

/** For an error about the unknown name `given`: the name that it probably means, or else all of them. */
export function suggestion(names: readonly string[], given: string): string {
  const meant = given.length > MAX_NAME_LENGTH ? undefined : nearest(names, given);
  return meant === undefined ? `there are: ${names.join(", ")}` : `did you mean "${meant}"?`;
}

function letters(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, "");
}

function stem(name: string): string {
  return letters(kebab(name).replace(/-ms$/, ""));
}

/** Whether at most `edits` insertions, deletions, replacements or swaps of neighbours turn `a` into `b`. */
function isWithin(edits: number, a: string, b: string): boolean {
  if (a === b) return true;
  if (edits === 0) return false;
  let same = 0;
  while (a[same] === b[same]) same++;
  const after = (skipA: number, skipB: number): boolean =>
    isWithin(edits - 1, a.slice(same + skipA), b.slice(same + skipB));
  const isSwap = a[same] === b[same + 1] && a[same + 1] === b[same];
  return after(1, 1) || after(1, 0) || after(0, 1) || (isSwap && after(2, 2));
}
