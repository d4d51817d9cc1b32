/**
 * Makes `Math.random` and `Date.now` deterministic in a handler, even when a library calls them. Lodash, for example,
 * saves these functions when it loads, and would miss a temporary replacement. So both are wrapped permanently. Outside
 * a handler, the wrappers give the real values.
 *
 * A saved `Math.random` draws from another stream than the handler's own calls do. So a logger that calls it on only
 * one node cannot change the handler's numbers. A library that loaded before the wrapping still has the real functions.
 * Only comparing the replicas' results can reveal its calls.
 * @module
 */
import { runningHandler } from "./running-handler.ts";

const WRAPPED = /* @__PURE__ */ Symbol.for("viewstamp.wrappedGlobal");

/** Must run before the libraries of a user's machine load. */
export function wrapKeptGlobals(): void {
  const running = runningHandler();
  wrap(Math, "random", () => running.keptGlobals?.random?.());
  wrap(Date, "now", () => running.keptGlobals?.date());
}

/** Does nothing if another copy of this package has wrapped the function, because all copies share their state. */
function wrap(owner: object, name: string, clusterValue: () => number | undefined): void {
  const real = Reflect.get(owner, name) as () => number;
  if (Object.hasOwn(real, WRAPPED)) return;
  // Leave a test's mock alone: the test runner identifies it by reference, and its methods may check `this`.
  if (Reflect.get(real, "mock") !== undefined) return;
  const wrapper = Object.defineProperties(() => clusterValue() ?? real(), {
    name: { value: name },
    [WRAPPED]: { value: true, configurable: true },
  });
  // If `real` is a test's stub, inherit its methods. Otherwise keep the normal prototype, because `lockdown` of SES
  // (Hardened JavaScript) rejects a built-in with another prototype, or with a property that it cannot delete.
  if (Reflect.ownKeys(real).some((key) => key !== "name" && key !== "length")) Object.setPrototypeOf(wrapper, real);
  // This does nothing if the global is frozen.
  Reflect.set(owner, name, wrapper);
}
