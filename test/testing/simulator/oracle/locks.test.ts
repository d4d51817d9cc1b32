// Rules 12 to 14: mutual exclusion, fencing tokens and wake-ups.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { encodeNotice } from "../../../../src/kernel/protocol/calls.ts";
import type { Notice } from "../../../../src/kernel/protocol/machine.ts";
import { ORIGIN } from "../../../../src/kernel/protocol/view.ts";
import { Grants } from "../../../../src/services/locks/machine/grants.ts";
import { WaitQueue } from "../../../../src/services/locks/machine/queue.ts";
import { LockTable } from "../../../../src/services/locks/machine/state.ts";
import { viewOf } from "../../../kernel/config/views.ts";
import { faultOfEnded, faultOfHolders } from "../rules/exclusion.ts";
import { faultOfQueue } from "../rules/wake-ups.ts";
import { declined, granted, LockHistory, revoke } from "./lock-history.ts";
import { ballot, entry, Scene, stateOf } from "./scene.ts";

const twelve = suite("rule 12");

twelve("a lock goes from one to the next", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.acquire(history.two, 1, "queued");
  history.acquire(history.two, 2, "unavailable", "ifAvailable");
  history.release(history.one, 1, 10n, [granted(history.two, 1, 20n)]);
  history.cancel(history.two, 1);
  history.end(history.one);
  history.end(history.two);
  history.over();
  assert.equal(history.broken, []);
});

twelve("shared holders stand beside each other, and none beside an exclusive one", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n, "wait", "shared");
  history.acquire(history.two, 1, 20n, "wait", "shared");
  assert.equal(history.broken, []);
  history.acquire(history.two, 2, 30n);
  assert.equal(history.broken, [12]);
});

twelve("a release under another grant's token frees nothing", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.release(history.one, 1, 9n);
  assert.equal(history.broken, []);
  history.acquire(history.two, 1, 20n);
  assert.equal(history.broken, [12]);
});

twelve("a preempted holder does not count, and may hear of it late", () => {
  const history = new LockHistory({ trusting: () => undefined, believed: () => [10n] });
  history.acquire(history.one, 1, 10n);
  history.acquire(history.two, 1, 20n, "steal");
  assert.equal(history.broken, []);
});

twelve("a steal from a client that may not use the lock, before it could say so, is reported", () => {
  const keeping = (): LockHistory => {
    const history = new LockHistory();
    history.keep(history.one, 1, 10n);
    return history;
  };
  const told = (history: LockHistory): { told: Notice[] } => ({ told: [revoke(history.one, 1, 10n, true)] });
  const atOnce = keeping();
  atOnce.acquire(atOnce.two, 1, 30n, "steal");
  assert.equal(atOnce.broken, [12]);
  const asking = (): LockHistory => {
    const history = keeping();
    history.acquire(history.two, 1, "queued", "steal", "exclusive", told(history));
    history.pass(999);
    return history;
  };
  const early = asking();
  early.tick([granted(early.two, 1, 30n)]);
  assert.equal(early.broken, [12]);
  const late = asking();
  late.pass(1);
  late.tick([granted(late.two, 1, 30n)]);
  const unused = asking();
  unused.release(unused.one, 1, 10n, [granted(unused.two, 1, 30n)]);
  const used = asking();
  used.settle(used.one, [1, 10n], [[2, 11n, "exclusive"]], [granted(used.two, 1, 30n)]);
  for (const { broken } of [late, unused, used]) assert.equal(broken, []);
  const never = asking();
  never.pass(1);
  never.tick();
  assert.equal(never.broken, [14]);
});

twelve("a settlement of what was not kept, or into what was not had, is reported", () => {
  const kept = (act: (history: LockHistory) => void): number[] => {
    const history = new LockHistory();
    history.keep(history.one, 1, 10n, "shared");
    assert.equal(history.broken, []);
    act(history);
    return history.broken;
  };
  assert.equal(
    kept((history) => history.settle(history.one, [1, 10n], [[2, 12n, "shared"]])),
    [],
  );
  assert.equal(
    kept((history) => history.settle(history.two, [1, 10n], [[2, 12n, "shared"]])),
    [12],
  );
  assert.equal(
    kept((history) => history.settle(history.one, [1, 10n], [[2, 12n, "shared"]], [], false)),
    [12],
  );
  assert.equal(
    kept((history) => history.settle(history.one, [1, 10n], [[2, 20n, "shared"]])),
    [12],
  );
  assert.equal(
    kept((history) => {
      history.keep(history.two, 1, 30n, "shared");
      history.settle(history.one, [1, 10n], [[2, 12n, "exclusive"]]);
    }),
    [12],
  );
});

twelve("a grant to a session that is over is reported", () => {
  const history = new LockHistory();
  history.end(history.one);
  history.acquire(history.one, 1, 10n);
  assert.equal(history.broken, [12]);
});

twelve("a replica's own table is looked at", () => {
  const asked = {
    session: "1.1",
    xid: 1,
    mode: "exclusive",
    since: 0,
    owner: "",
    permits: 0,
    delayMs: 0,
    group: 0,
  } as const;
  const one = {
    ...asked,
    token: 1n,
    waited: false,
    keep: 0,
    asked: false,
    watched: false,
    keeps: false,
    probes: false,
    robsAt: 0,
    inquires: false,
  };
  const two = { ...one, session: "1.2" };
  const lock = {
    holders: Grants.of([one]),
    queue: WaitQueue.EMPTY,
    stolen: Grants.of([]),
    declined: [],
    barred: undefined,
  };
  const table = new LockTable();
  assert.is(faultOfHolders("x", lock), undefined);
  assert.type(faultOfHolders("x", { ...lock, holders: Grants.of([one, two]) }), "string");
  assert.is(faultOfEnded("1.2", "x", lock), undefined);
  assert.type(faultOfEnded("1.1", "x", lock), "string");
  assert.is(faultOfQueue(table, "x", { ...lock, queue: WaitQueue.of([two]) }), undefined);
  assert.type(faultOfQueue(table, "x", { ...lock, holders: Grants.of([]), queue: WaitQueue.of([two]) }), "string");
  assert.type(faultOfQueue(table, "x", { ...lock, queue: WaitQueue.of([{ ...two, probes: true }]) }), "string");
  assert.is(
    faultOfQueue(table, "x", {
      ...lock,
      holders: Grants.of([{ ...one, keep: 1 }]),
      queue: WaitQueue.of([{ ...two, probes: true }]),
    }),
    undefined,
  );
  const [permit, other] = [one, two].map((asked) => ({ ...asked, mode: "shared" as const, permits: 1 }));
  assert.is(faultOfHolders("x", { ...lock, holders: Grants.of([permit!]) }), undefined);
  assert.type(faultOfHolders("x", { ...lock, holders: Grants.of([permit!, other!]) }), "string");
  const barred = { session: "1.3", owner: "", since: 0, token: 0n, until: 5 };
  assert.type(faultOfHolders("x", { ...lock, barred }), "string");
  assert.is(
    faultOfQueue(table, "x", { ...lock, barred, holders: Grants.of([]), queue: WaitQueue.of([two]) }),
    undefined,
  );
});

twelve.run();

const thirteen = suite("rule 13");

thirteen("a token that repeats or falls is reported, one that is told again is not", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.acquire(history.one, 1, 10n);
  assert.equal(history.broken, []);
  history.release(history.one, 1, 10n);
  history.acquire(history.two, 1, 10n);
  assert.equal(history.broken, [13]);
});

thirteen("a client that trusts a session or a grant that is over is reported", () => {
  const calm = new LockHistory({ trusting: () => undefined, believed: () => [] });
  calm.acquire(calm.one, 1, 10n);
  calm.end(calm.one);
  assert.equal(calm.broken, []);
  const session = new LockHistory({ trusting: () => 1, believed: () => [] });
  session.end(session.one);
  assert.equal(session.broken, [13]);
  const cached = new LockHistory({ trusting: () => undefined, believed: () => [10n] });
  cached.acquire(cached.one, 1, 10n);
  assert.equal(cached.broken, []);
  cached.end(cached.one);
  assert.equal(cached.broken, [13]);
});

thirteen("a client that acts under a grant that is over is reported, one that was preempted may not know", () => {
  const held = new LockHistory();
  held.keep(held.one, 1, 10n);
  held.act(10n);
  held.act(12n);
  held.settle(held.one, [1, 10n], [[2, 12n, "exclusive"]]);
  held.acquire(held.two, 1, 20n, "steal");
  held.act(12n);
  held.act(20n);
  assert.equal(held.broken, []);
  const anew = new LockHistory();
  anew.keep(anew.one, 1, 10n);
  anew.settle(anew.one, [1, 10n], [[2, 12n, "exclusive"]]);
  anew.acquire(anew.two, 1, 20n, "steal");
  anew.act(13n);
  assert.equal(anew.broken, [13], "it took the lock again after it was preempted");
  held.end(held.two);
  held.act(20n);
  assert.equal(held.broken, [13]);
  const never = new LockHistory();
  never.acquire(never.two, 1, 10n);
  never.acquire(never.one, 1, "queued");
  never.act(5n);
  assert.equal(never.broken, [13]);
});

thirteen("a holder that is shown to others and never was one is reported, one that was may be shown late", () => {
  const history = new LockHistory();
  history.keep(history.one, 1, 10n);
  history.release(history.one, 1, 10n);
  history.acquire(history.two, 1, 20n);
  history.see(history.one, 10n);
  history.see(history.two, 20n);
  assert.equal(history.broken, []);
  history.see(history.one, 20n);
  assert.equal(history.broken, [13]);
});

thirteen("a client that takes a session for alive when it is over is reported", () => {
  const history = new LockHistory();
  history.rely(history.one);
  history.end(history.two);
  history.rely(history.one);
  assert.equal(history.broken, []);
  history.rely(history.two);
  assert.equal(history.broken, [13]);
});

thirteen("a local re-acquisition belongs to its grant, for as long as its tokens go", () => {
  const believing = (token: bigint): LockHistory =>
    new LockHistory({ trusting: () => undefined, believed: () => [token] });
  for (const [token, broken] of [
    [15n, []],
    [20n, [13]],
  ] as const) {
    const history = believing(token);
    history.keep(history.one, 1, 10n);
    history.acquire(history.two, 1, "queued", "wait", "exclusive", { told: [revoke(history.one, 1, 10n)] });
    assert.equal(history.broken, broken);
  }
  const refilled = believing(45n);
  refilled.keep(refilled.one, 1, 10n, "shared");
  refilled.keep(refilled.two, 1, 30n, "shared");
  assert.equal(refilled.broken, [13]);
  const later = believing(15n);
  later.keep(later.one, 1, 10n, "shared");
  later.refill(later.one, [1, 10n], 40n);
  later.keep(later.two, 1, 60n, "shared");
  assert.equal(later.broken, []);
  later.release(later.one, 1, 10n);
  assert.equal(later.broken, [13]);
});

thirteen("a token that a cached grant may have used is given to no other client", () => {
  const history = new LockHistory();
  history.keep(history.one, 1, 10n);
  history.release(history.one, 1, 10n);
  history.acquire(history.two, 1, 19n);
  assert.equal(history.broken, [13]);
  const other = new LockHistory();
  other.keep(other.one, 1, 10n, "shared");
  other.keep(other.two, 1, 30n, "shared");
  other.refill(other.one, [1, 10n], 39n);
  assert.equal(other.broken, [13]);
});

thirteen("the uses that a cached grant is settled into are what its client believes in", () => {
  const believed: bigint[] = [12n, 14n];
  const history = new LockHistory({ trusting: () => undefined, believed: () => believed });
  history.keep(history.one, 1, 10n, "shared");
  history.settle(
    history.one,
    [1, 10n],
    [
      [2, 12n, "shared"],
      [3, 14n, "shared"],
    ],
  );
  history.acquire(history.two, 1, 30n, "wait", "shared");
  assert.equal(history.broken, []);
  history.release(history.one, 3, 14n);
  assert.equal(history.broken, [13]);
});

const KEEP = { type: "keepAlive", xid: 1, session: { vid: 1, seqno: 1 } } as const;
const KEPT = { type: "keptAlive", xid: 1 } as const;

thirteen("a keep-alive that is confirmed after the session's end was stamped is reported", () => {
  const scene = Scene.of("a* b");
  const open = entry(1, 1, { kind: "open", session: ORIGIN, number: 0 });
  scene.append("ab", open);
  scene.commit("a", 1);
  scene.ask("a", KEEP);
  scene.answer("a", KEPT);
  assert.equal(scene.texts, []);
  scene.ask("a", KEEP);
  scene.step("a", { entries: [open, entry(1, 2, { kind: "end", number: 0 })] });
  scene.answer("a", KEPT);
  assert.equal(scene.broken, [13]);
});

thirteen("a keep-alive that no majority has confirmed is reported", () => {
  const scene = Scene.of("a* b c");
  scene.askOnly("a", KEEP);
  scene.answer("a", KEPT);
  assert.equal(scene.broken, [13]);
});

thirteen("a keep-alive confirmed by a primary that has accepted a value for the next view is reported", () => {
  const scene = Scene.of("a* b c");
  scene.ask("a", KEEP);
  scene.promise("b", 2, ballot(1, "a"));
  scene.promise("a", 2, ballot(1, "a"));
  scene.accept("a", ballot(1, "a"), viewOf("a* b | c", 2));
  scene.answer("a", KEPT);
  assert.equal(scene.broken, [13]);
});

thirteen("a keep-alive confirmed in a view whose successor was chosen before is reported", () => {
  const scene = Scene.of("a* b c");
  scene.choose(viewOf("b* c | a", 2), ballot(1, "b"), "bc");
  scene.ask("a", KEEP);
  scene.answer("a", KEPT);
  assert.equal(scene.broken, [13]);
});

thirteen.run();

const fourteen = suite("rule 14");

fourteen("a waiter that is forgotten at a release is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.acquire(history.two, 1, "queued");
  assert.equal(history.broken, []);
  history.release(history.one, 1, 10n);
  assert.equal(history.broken, [14]);
});

fourteen("a waiter lost with another's cancellation is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.acquire(history.two, 1, "queued");
  history.acquire(history.two, 2, "queued");
  history.cancel(history.two, 1);
  assert.equal(history.broken, []);
  history.release(history.one, 1, 10n);
  assert.equal(history.broken, [14]);
});

fourteen("one that overtakes the line is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n, "wait", "shared");
  history.acquire(history.two, 1, "queued");
  history.acquire(history.one, 2, 20n, "ifAvailable", "shared");
  assert.equal(history.broken, [14]);
});

fourteen(
  "a client that caches a lock that others want is told, and every request that waits for an answer gets one",
  () => {
    const waiting = (how: string, told: (history: LockHistory) => Notice[]): LockHistory => {
      const history = new LockHistory();
      history.keep(history.one, 1, 10n);
      history.acquire(history.two, 1, "queued", how, "exclusive", { told: told(history) });
      return history;
    };
    assert.equal(waiting("wait", () => []).broken, [14]);
    assert.equal(waiting("wait", ({ one }) => [revoke(one, 1, 10n)]).broken, []);
    assert.equal(waiting("wait", ({ one }) => [revoke(one, 1, 9n)]).broken, [14]);
    assert.equal(waiting("ifAvailable", ({ one }) => [revoke(one, 1, 10n)]).broken, [14]);
    const answered = (told: (history: LockHistory) => Notice[]): number[] => {
      const history = waiting("ifAvailable", ({ one }) => [revoke(one, 1, 10n, true)]);
      assert.equal(history.broken, []);
      history.settle(history.one, [1, 10n], [[2, 11n, "exclusive"]], told(history));
      return history.broken;
    };
    assert.equal(
      answered(() => []),
      [14],
    );
    assert.equal(
      answered(({ two }) => [declined(two, 1)]),
      [],
    );
    assert.equal(
      answered(({ two }) => [declined(two, 1), declined(two, 2)]),
      [12],
    );
  },
);

fourteen("a grant to a request that does not wait is reported", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.release(history.one, 1, 10n, [granted(history.two, 7, 20n)]);
  assert.equal(history.broken, [14]);
});

fourteen("a preempted holder is to be told until its client has let go", () => {
  const history = new LockHistory();
  history.acquire(history.one, 1, 10n);
  history.acquire(history.two, 1, 20n, "steal");
  assert.equal(history.outstanding(history.one), [{ type: "stolen", name: "x", xid: 1, answer: false }]);
  history.release(history.one, 1, 10n);
  assert.equal(history.outstanding(history.one), []);
  assert.equal(history.broken, []);
});

fourteen("a steal may wait for an earlier one, even if that stands behind a plain waiter", () => {
  const brokenBehind = (how: string): number[] => {
    const history = new LockHistory();
    const { one, two } = history;
    const three = history.open();
    history.keep(one, 1, 10n, "shared");
    history.keep(two, 1, 20n, "shared");
    const told = [revoke(one, 1, 10n, true), revoke(two, 1, 20n, true)];
    history.acquire(three, 1, "queued", "wait", "exclusive", { told });
    history.acquire(three, 2, "queued", how);
    history.settle(one, [1, 10n], [[2, 11n, "shared"]]);
    history.acquire(two, 2, "queued", "steal");
    return history.broken;
  };
  assert.equal([brokenBehind("steal"), brokenBehind("wait")], [[], [14]]);
});

fourteen("a primary tells a session that comes to it what is outstanding", () => {
  const body = encodeNotice("locks", { type: "granted", name: "x", xid: 1, token: 1n });
  const told = Scene.of("a* b");
  told.core("a").state = stateOf(7, [body]);
  told.ask("a", KEEP);
  told.answer("a", KEPT, { type: "notice", session: KEEP.session, body });
  told.ask("a", KEEP);
  told.answer("a", KEPT);
  assert.equal(told.texts, []);
  const silent = Scene.of("a* b");
  silent.core("a").state = stateOf(7, [body]);
  silent.ask("a", KEEP);
  silent.answer("a", KEPT);
  assert.equal(silent.broken, [14]);
});

fourteen("no notice is sent on a connection that is gone, or that its session has left for another", () => {
  const body = encodeNotice("locks", { type: "granted", name: "x", xid: 1, token: 1n });
  const late = Scene.of("a* b");
  late.ask("a", KEEP);
  late.step("a", { state: stateOf(7, [body]) }, { type: "clientGone", client: 1 });
  late.answer("a", KEPT);
  assert.equal(late.texts, []);
  const moved = Scene.of("a* b");
  moved.ask("a", KEEP);
  moved.core("a").state = stateOf(7, [body]);
  moved.step("a", {}, { type: "client", client: 2, message: { ...KEEP, xid: 2 } });
  moved.answer("a", KEPT);
  assert.equal(moved.texts, []);
});

fourteen("a late message on an older connection does not move a session's notices back to it", () => {
  const body = encodeNotice("locks", { type: "granted", name: "x", xid: 1, token: 1n });
  const brokenOn = (client) => {
    const scene = Scene.of("a* b");
    scene.core("a").state = stateOf(7, [body]);
    scene.step("a", {}, { type: "client", client: 2, message: KEEP });
    scene.ask("a", KEEP);
    scene.step("a", {}, undefined, [{ type: "answer", client, message: KEPT, after: 0 }]);
    return scene.broken;
  };
  assert.equal([brokenOn(1), brokenOn(2)], [[], [14]]);
});

fourteen("a keep-alive from a replay needs no notices, even if the step that answers it ends the replay", () => {
  const scene = Scene.of("a* b");
  const core = scene.core("a");
  const { activeVid } = core;
  scene.append("ab", entry(1, 1));
  scene.step("a", { commit: 1 });
  core.state = stateOf(7, [encodeNotice("locks", { type: "granted", name: "x", xid: 1, token: 1n })]);
  core.activeVid = undefined;
  scene.ask("a", KEEP);
  Object.assign(core, { activeVid, applied: 1 });
  scene.answer("a", KEPT);
  assert.equal(scene.texts, []);
  scene.ask("a", KEEP);
  scene.answer("a", KEPT);
  assert.equal(scene.broken, [14]);
});

fourteen.run();
