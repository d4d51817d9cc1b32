// When a node ticks: often while it is busy, and once per heartbeat while it is idle.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Ticker } from "../../src/replica/ticker.ts";
import type { CoreEvent, Effect } from "../../src/rsm/events.ts";

const message = (type: string) => ({ type: "message", message: { type } }) as CoreEvent;
const send = (type: string) => ({ type: "send", message: { type } }) as Effect;

function started({ suspectMs = 500, hasDeadline = false, timerDelayMs = 0 } = {}) {
  let now = 0;
  let timer: { at: number; callback: () => void } | undefined;
  const ticks: number[] = [];
  const delays: number[] = [];
  const setTimer = (ms: number, callback: () => void) => {
    const own = { at: now + ms + timerDelayMs, callback };
    timer = own;
    return {
      cancel: () => {
        if (timer === own) timer = undefined;
      },
    };
  };
  const step = (event: CoreEvent, effects: Effect[] = []) => ticker.stepped(event, effects, now);
  const ticker: Ticker = new Ticker({
    environment: { now: () => now, setTimer } as never,
    options: { heartbeatMs: 100, suspectMs },
    tickMs: 20,
    hasDeadline: () => hasDeadline,
    tick: () => {
      ticks.push(now);
      step({ type: "tick" }, [send("heartbeat")]);
    },
    late: (ms) => delays.push(ms),
  });
  ticker.start();
  /** Returns the times of the ticks since the last call. */
  const until = (end: number) => {
    while (timer !== undefined && timer.at <= end) {
      const { at, callback } = timer;
      timer = undefined;
      now = at;
      callback();
    }
    now = end;
    return ticks.splice(0);
  };
  return { ticker, step, until, delays };
}

test("after suspectMs of nothing but heartbeats, a tick comes a little after each heartbeat interval", () => {
  const { until } = started();
  assert.is(until(520).length, 27);
  assert.equal(until(830), [623, 726, 829]);
});

test("an idle backup ticks with each heartbeat, and at the normal pace once one is overdue", () => {
  const { until, step } = started();
  until(600);
  for (const at of [600, 700, 800]) {
    assert.equal(until(at), at === 600 ? [] : [at - 100]);
    step(message("heartbeat"));
  }
  assert.equal(until(1000), [800, 950, 970, 990]);
});

test("any other event, and a tick that does something, restores the normal pace at once", () => {
  const steps: [CoreEvent, Effect[]][] = [
    [message("invoke"), []],
    [{ type: "linkDown", id: "b", refused: true }, []],
    [{ type: "tick" }, [send("prepare")]],
    [{ type: "tick" }, [{ type: "write", write: 1, records: [] }]],
    [{ type: "tick" }, [{ type: "happened", what: { event: "suspected", id: "b", reason: "silent" } }]],
  ];
  for (const [event, effects] of steps) {
    const { until, step } = started();
    until(530);
    step(event, effects);
    assert.equal(until(575), [550, 570]);
  }
});

test("a node is never idle if a machine has a deadline, or suspectMs leaves no room for a late heartbeat", () => {
  for (const options of [{ hasDeadline: true }, { suspectMs: 399 }])
    assert.is(started(options).until(2000).length, 101);
});

test("only a late timer counts as a delay of the event loop, not the longer wait of an idle node", () => {
  const { until, delays } = started({ timerDelayMs: 5 });
  until(2000);
  assert.equal([...new Set(delays)], [5]);
});

test("a stopped node does not tick, whatever happens", () => {
  const { ticker, until, step } = started();
  until(600);
  ticker.stop();
  step(message("heartbeat"));
  step(message("invoke"));
  assert.equal(until(2000), []);
});

test.run();
