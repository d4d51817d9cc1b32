// Which address a client dials next.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { nextDial } from "../../../src/kernel/client/connection/next-dial.ts";

const history = { nextKnown: 0, nextGiven: 0, lastUrl: undefined, lostUrl: undefined, relayAskedAt: -Infinity };
const all = ["a", "b", "c"];
const start = { now: 5000, route: "unknown", known: all, given: all, slowDials: [], hasDialFailed: false, history };
const atB = { url: "b", role: "other", mayBeDead: false };

/** The next dials if nothing else changes. A `+` marks a request for a relay. */
function dials(count, changes = {}) {
  let state = { ...start, ...changes };
  return Array.from({ length: count }, () => {
    const { url, relay, history } = nextDial(state);
    state = { ...state, history };
    return `${url}${relay ? "+" : ""}`;
  }).join(" ");
}

test("without a known primary the addresses rotate, except the one just lost and the current one", () => {
  assert.is(dials(4), "a b c a");
  assert.is(dials(3, { history: { ...history, lostUrl: "a" } }), "b c a");
  assert.is(dials(3, { current: atB }), "a c a");
  assert.is(dials(3, { current: { ...atB, mayBeDead: true } }), "a b c");
  assert.is(dials(1, { current: atB, known: ["b"] }), "undefined");
});

test("the primary comes first, unless it is the current node and refuses", () => {
  assert.is(dials(1, { primary: { url: "c" }, current: atB }), "c");
  assert.is(dials(2, { primary: { url: "b" }, current: { ...atB, role: "busy" } }), "a c");
});

test("a primary without a working address is sought through a relay, but not twice at once", () => {
  assert.is(dials(3, { primary: { url: undefined }, current: atB }), "b+ a+ c+");
});

test("a relay whose address keeps failing is not the only one tried, however long each dial takes", () => {
  const failedAtB = { ...history, lastUrl: "b", relayAskedAt: 0 };
  const state = { primary: { url: undefined }, current: atB, history: failedAtB };
  assert.is(dials(1, state), "b+");
  assert.is(dials(1, { ...state, hasDialFailed: true }), "a+");
});

test("a single given address may be a load balancer, and gets at least every second dial", () => {
  assert.is(dials(4, { given: ["a"], history: { ...history, nextKnown: 1 } }), "a+ b+ a+ c+");
});

test("a slow address is dialed last, and not while two dials to it are incomplete", () => {
  const slow = { url: "a", since: 4900, isDialing: true };
  assert.is(dials(3, { slowDials: [slow] }), "b c b");
  assert.is(dials(1, { slowDials: [slow], known: ["a"] }), "a");
  assert.is(dials(1, { slowDials: [slow, slow], known: ["a"] }), "undefined");
});

test.run();
