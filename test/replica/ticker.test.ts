// When a node counts as idle, and so ticks less often.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { TickPace } from "../../src/replica/tick-pace.ts";
import type { CoreEvent, Effect } from "../../src/rsm/events.ts";

const tick: CoreEvent = { type: "tick" };
const message = (type: string) => ({ type: "message", message: { type } }) as CoreEvent;
const send = (type: string) => ({ type: "send", message: { type } }) as Effect;

function quietUntil(end: number, suspectMs = 500): TickPace {
  const pace = new TickPace({ heartbeatMs: 100, suspectMs });
  for (let now = 0; now <= end; now += 100) {
    pace.stepped(tick, [send("heartbeat")], now);
    pace.stepped(message("alive"), [], now);
  }
  return pace;
}

test("after suspectMs of nothing but heartbeats, two ticks span a little more than one heartbeat", () => {
  assert.is(quietUntil(500).idleTickMs(500), undefined);
  assert.is(quietUntil(600).idleTickMs(600), 52);
});

test("any other event, and a tick that does something, ends the idle period", () => {
  const steps: [CoreEvent, Effect[]][] = [
    [message("invoke"), []],
    [{ type: "linkDown", id: "b", refused: true }, []],
    [tick, [send("prepare")]],
    [tick, [{ type: "write", write: 1, records: [] }]],
    [tick, [{ type: "happened", what: { event: "suspected", id: "b", reason: "silent" } }]],
  ];
  for (const [event, effects] of steps) {
    const pace = quietUntil(600);
    pace.stepped(event, effects, 600);
    assert.is(pace.idleTickMs(1100), undefined);
    assert.is(pace.idleTickMs(1101), 52);
  }
});

test("a node whose suspectMs leaves no room for a late heartbeat is never idle", () => {
  assert.is(quietUntil(5000, 399).idleTickMs(5000), undefined);
});

test.run();
