// Rules 12 and 14 for groups, semaphores and lock delays.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { granted, LockHistory } from "./lock-history.ts";

const twelve = suite("rule 12");
const queued = { status: "queued" };

twelve("a group is granted in one step", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.askAll(history.two, ["x", "y"], 1, queued);
  assert.equal(history.broken, []);
  history.release(history.one, 1, 10n, [granted(history.two, 1, 20n), granted(history.two, 2, 20n, "y")]);
  assert.equal(history.broken, []);
});

twelve("a group that is granted in part is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.askAll(history.two, ["x", "y"], 1, queued);
  history.ask(history.one, "z", 2, { status: "granted", token: 5n, keep: 0 }, {}, [granted(history.two, 2, 20n, "y")]);
  assert.equal(history.broken, [12]);
});

twelve("a permit too many is reported", () => {
  const history = new LockHistory();
  const permit = (token: bigint): object => ({ status: "granted", token, keep: 0 });
  const asked = { mode: "shared", permits: 2 };
  history.ask(history.one, "s", 1, permit(10n), asked);
  history.ask(history.two, "s", 1, permit(20n), asked);
  history.ask(history.one, "s", 2, queued, asked);
  assert.equal(history.broken, []);
  history.ask(history.two, "s", 2, permit(30n), asked);
  assert.ok(history.broken.includes(12));
});

twelve("a grant within a lock delay is reported", () => {
  for (const [waitMs, broken] of [
    [99, [12]],
    [100, []],
  ] as const) {
    const history = new LockHistory();
    history.ask(history.one, "x", 1, { status: "granted", token: 10n, keep: 0 }, { delayMs: 100 });
    history.acquire(history.two, 1, "queued");
    history.lose(history.one);
    assert.equal(history.broken, []);
    history.pass(waitMs);
    history.tick([granted(history.two, 1, 20n)]);
    assert.equal(history.broken, broken);
  }
});

twelve("a session that was closed leaves no delay", () => {
  const history = new LockHistory();
  history.ask(history.one, "x", 1, { status: "granted", token: 10n, keep: 0 }, { delayMs: 100 });
  history.acquire(history.two, 1, "queued");
  history.end(history.one, [granted(history.two, 1, 20n)]);
  assert.equal(history.broken, []);
});

twelve.run();

const fourteen = suite("rule 14");

fourteen("a group that has its turn at all of its locks and is forgotten is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.ask(history.one, "y", 2, { status: "granted", token: 10n, keep: 0 });
  history.askAll(history.two, ["x", "y"], 1, queued);
  history.release(history.one, 1, 10n);
  assert.equal(history.broken, []);
  history.end(history.one);
  assert.equal(history.broken, [14]);
});

fourteen("a waiter that is forgotten when a lock delay is over is reported", () => {
  const history = new LockHistory();
  history.ask(history.one, "x", 1, { status: "granted", token: 10n, keep: 0 }, { delayMs: 100 });
  history.acquire(history.two, 1, "queued");
  history.lose(history.one);
  history.pass(100);
  history.tick();
  assert.equal(history.broken, [14]);
});

fourteen.run();
