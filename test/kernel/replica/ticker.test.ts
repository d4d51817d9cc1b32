// The one timer that follows the core's next tick.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Ticker } from "../../../src/kernel/replica/ticker.ts";

/** The core asks for a tick 100 ms after each tick. */
function started(timerDelayMs = 0) {
  let now = 0;
  const timers = new Set<{ at: number; callback: () => void }>();
  const core = { nextTickAt: 0 };
  const ticks: number[] = [];
  const delays: number[] = [];
  const setTimer = (ms: number, callback: () => void) => {
    const timer = { at: now + ms + timerDelayMs, callback };
    timers.add(timer);
    return { cancel: () => timers.delete(timer) };
  };
  const ask = (at: number): void => {
    core.nextTickAt = at;
    ticker.follow(now);
  };
  const ticker = new Ticker({
    environment: { now: () => now, setTimer } as never,
    core,
    tick: () => {
      ticks.push(now);
      ask(now + 100);
    },
    late: (ms) => delays.push(ms),
  });
  ticker.start();
  /** Returns the times of the ticks since the last call. */
  const until = (end: number) => {
    for (let [timer] = timers; timer !== undefined && timer.at <= end; [timer] = timers) {
      assert.is(timers.size, 1);
      timers.clear();
      now = timer.at;
      timer.callback();
    }
    now = end;
    return ticks.splice(0);
  };
  return { ticker, ask, until, delays };
}

test("ticks come when the core asks for them", () => {
  assert.equal(started().until(250), [0, 100, 200]);
});

test("a deadline that moves earlier is met, and one that moves later causes no early tick", () => {
  const { ask, until } = started();
  until(10);
  ask(30);
  assert.equal(until(40), [30]);
  ask(60);
  ask(90);
  assert.equal(until(200), [90, 190]);
});

test("a timer that fires a millisecond early still ticks", () => {
  assert.equal(started(-1).until(200), [0, 99, 198]);
});

test("only a late timer counts as a delay of the event loop, not the sleep before it", () => {
  const { until, delays } = started(5);
  until(2000);
  assert.equal([...new Set(delays)], [5]);
});

test("a stopped node does not tick, whatever the core asks for", () => {
  const { ticker, ask, until } = started();
  until(50);
  ticker.stop();
  ask(60);
  assert.equal(until(2000), []);
});

test.run();
