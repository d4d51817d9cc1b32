// Signals under replaced globals, stand-ins for signals, and what a signal retains.
import { setImmediate as nextIteration } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { checkedController } from "../../../src/kernel/client/checked-signal.ts";
import { collectGarbage } from "../../harness/garbage.ts";
import { NODE, needing } from "../../harness/needs.ts";

class WithGetter extends EventTarget {
  #aborted = false;
  get aborted() {
    return this.#aborted;
  }
  end() {
    this.#aborted = true;
  }
}
class WithField extends EventTarget {
  aborted = false;
  end() {
    this.aborted = true;
  }
}

for (const [name, Signal] of Object.entries({
  "inherits its getter, as under happy-dom": class extends WithGetter {},
  "assigns to a field, as in node-abort-controller": WithField,
}))
  test(`a checked signal reads as aborted if the global class ${name}`, () => {
    const { AbortController, AbortSignal } = globalThis;
    class Controller {
      signal = new Signal();
      abort() {
        this.signal.end();
      }
    }
    Object.assign(globalThis, { AbortController: Controller, AbortSignal: Signal });
    try {
      const { signal, abort } = checkedController(() => {});
      assert.is(signal.aborted, false);
      abort();
      assert.is(signal.aborted, true);
    } finally {
      Object.assign(globalThis, { AbortController, AbortSignal });
    }
  });

test("a request is granted if its signal is a stub or a proxy", async () => {
  await using app = await openTest();
  const members = { aborted: false, addEventListener() {}, removeEventListener() {}, throwIfAborted() {} };
  const stub = Object.create(AbortSignal.prototype, Object.getOwnPropertyDescriptors(members));
  const proxy = new Proxy(new AbortController().signal, {
    get: (real, name) => (typeof real[name] === "function" ? real[name].bind(real) : real[name]),
  });
  for (const signal of [stub, proxy]) assert.is(await app.locks.request("a", { signal }, () => "held"), "held");
});

test("listeners that read each other's signals each run once, to their end", () => {
  const loss = new Error("lost");
  let isLost = false;
  const controllers = Array.from({ length: 3000 }, (_, n) =>
    checkedController(() => isLost && controllers[n].abort(loss)),
  );
  const seen = controllers.map(() => []);
  for (const [n, { signal }] of controllers.entries()) {
    const next = controllers[(n + 1) % controllers.length].signal;
    signal.addEventListener("abort", () => {
      const read = [next.aborted, next.reason === loss];
      assert.throws(
        () => next.throwIfAborted(),
        (error) => error === loss,
      );
      seen[n].push(read);
    });
  }
  isLost = true;
  assert.ok(controllers[0].signal.aborted);
  assert.equal(
    seen,
    controllers.map(() => [[true, true]]),
  );
});

needing(test, NODE)("the signal of a finished flight does not retain its callback", async () => {
  await using app = await openTest();
  const signals = [];
  const callbacks = [];
  for (let n = 0; n < 20; n++) {
    const run = ({ signal }) => signals.push(signal);
    callbacks.push(new WeakRef(run));
    await app.locks.singleFlight(`flight ${n}`, { ttlMs: 1 }, run);
  }
  await nextIteration();
  collectGarbage();
  assert.is(signals.length, 20);
  assert.not.ok(callbacks.slice(0, -1).some((callback) => callback.deref()));
});

test.run();
