/**
 * Tells a job's calls whether they are made inside a step or inside the callback of a lock.
 * @module
 */

/** A callback that is under way, with whatever it awaits. */
export interface Scope {
  /** Scopes and runs of handlers are numbered in the order in which they began. */
  readonly order: number;
  isOpen: boolean;
  /** Set for the callback of a lock. */
  readonly release?: () => void;
  /** Set if the scope answers for the locks that are taken inside it without a callback. */
  readonly acquired?: (lock: TrackedLock) => void;
  /** A handler and a step have their own. The callback of a lock shares those of its caller. */
  writes?: ScopeWrites | undefined;
}

export interface ScopeWrites {
  begin(): () => void;
}

export interface TrackedLock {
  readonly isOver: boolean;
  release(): Promise<unknown>;
}

interface Storage {
  getStore(): readonly Scope[] | undefined;
  run<Result>(scopes: readonly Scope[], callback: () => Result): Result;
}

/** Runs a callback in the async context in which it was made. */
export type AsyncContext = <Result>(callback: () => Result) => Result;

interface AsyncHooks {
  readonly AsyncLocalStorage: { new (): Storage; snapshot(): AsyncContext };
}

const runtime = globalThis as { readonly process?: { getBuiltinModule?(name: string): AsyncHooks | undefined } };

let storage: Storage | undefined;
let lastOrder = 0;

/** Whether this process has ever run a job. */
export function hasHandlers(): boolean {
  return lastOrder > 0;
}

export function nextOrder(): number {
  return ++lastOrder;
}

/** The open scopes around the caller, outermost first. */
export function currentScopes(): Scope[] {
  return storage?.getStore()?.filter(({ isOpen }) => isOpen) ?? [];
}

/** Call with a lock that has no callback, in the context of its request. */
export function tracked<Lock extends TrackedLock | null>(request: Promise<Lock>): Promise<Lock> {
  const scope = storage?.getStore()?.findLast(({ acquired }) => acquired);
  if (scope === undefined) return request;
  return request.then((lock) => {
    if (lock !== null) scope.acquired!(lock);
    return lock;
  });
}

/**
 * Keeps the calling step or handler from ending until `write` has settled. The write may call `onSent` before that, once
 * it has given its last command to the session.
 */
export function asCallersWrite<Result>(write: (onSent?: () => void) => Promise<Result>): Promise<Result> {
  const onSent = storage?.getStore()?.at(-1)?.writes?.begin();
  return onSent === undefined ? write() : Promise.try(write, onSent).finally(onSent);
}

export function inScope<Result>(
  scope: Scope,
  callback: () => Result,
  outer: readonly Scope[] = currentScopes(),
): Result {
  storage ??= new (runtime.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage ?? SynchronousStorage)();
  scope.writes ??= storage.getStore()?.at(-1)?.writes;
  return storage.run([...outer, scope], callback);
}

/** The stores of every `AsyncLocalStorage`, including the application's. */
export function currentContext(): AsyncContext | undefined {
  return runtime.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage.snapshot();
}

/** For browsers. A scope then reaches only as far as its first `await`. */
class SynchronousStorage implements Storage {
  #scopes: readonly Scope[] | undefined;

  getStore(): readonly Scope[] | undefined {
    return this.#scopes;
  }

  run<Result>(scopes: readonly Scope[], callback: () => Result): Result {
    const outer = this.#scopes;
    this.#scopes = scopes;
    try {
      return callback();
    } finally {
      this.#scopes = outer;
    }
  }
}
