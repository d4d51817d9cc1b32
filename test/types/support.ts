// The files of this folder never run. They are compiled against the sources, and against the packed package.

export type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

/** Compiles only for `true`. */
export declare function yes<_Given extends true>(): void;

/** Gives a group of checks a title and a scope. */
export declare function compiles(title: string, checks: () => unknown): void;
