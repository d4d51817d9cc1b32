// Law: `Grants` behaves as an array at every length, and no change alters an earlier version of the list.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Grants } from "../../../../src/services/locks/machine/grants.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { LockLog } from "../lock-log.ts";

const SESSIONS = ["1.1", "1.2", "1.10", "2.3"];

function assertSame(list, array, random) {
  const [session, count] = [random.pick(SESSIONS), random.integer(0, array.length + 1)];
  const own = array.filter((one) => one.session === session);
  assert.equal([[...list], list.length, list.first], [array, array.length, array[0]]);
  assert.equal(list.last(count), array.slice(Math.max(0, array.length - count)));
  assert.equal([list.ofSession(session), list.countOf(session)], [own, own.length]);
  for (const one of own) assert.is(list.get(session, one.xid), one);
  assert.is(list.get(session, 0), undefined);
}

test("generated changes of any version agree with arrays", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Random(seed);
    const versions = [[Grants.EMPTY, []]];
    let made = 0;
    // The request numbers are distinct, but not in order.
    const grant = () => ({ session: random.pick(SESSIONS), xid: 1 + ((++made * 7919) % 100_003) });
    for (let step = 0; step < 200; step++) {
      const [list, array] = random.chance(0.9) ? versions.at(-1) : random.pick(versions);
      const added = Array.from({ length: random.pick([0, 1, 1, 5, 40]) }, grant);
      const gone = random.pick([grant(), ...array]);
      const append = () => [list.plus(added), [...array, ...added]];
      const remove = () => [list.without(gone), array.filter((one) => one !== gone)];
      const end = () => [list.withoutSession(gone.session), array.filter(({ session }) => session !== gone.session)];
      versions.push(random.pick([append, append, remove, remove, remove, end])());
    }
    for (const [list, array] of versions) assertSame(list, array, random);
  }
});

test("a snapshot of many shared holders is not changed by later releases, and restores their order", () => {
  const log = new LockLog();
  const grants = Array.from({ length: 1500 }, (_, n) => {
    const [session, xid] = [SESSIONS[n % 4], n + 1];
    const wanted = { name: "a", xid, mode: "shared", owner: "", how: "wait", keep: false, ageMs: 0 };
    return { session, grant: { name: "a", xid, token: log.apply(session, "acquire", wanted).token } };
  });
  const [whole, begun] = [log.snapshot(), log.beginSnapshot()];
  const chunks = [begun.next().value];
  for (const { session, grant } of new Random(1).shuffle(grants))
    assert.is(log.apply(session, "release", grant), "held");
  assert.equal([...chunks, ...{ [Symbol.iterator]: () => begun }], whole);
  assert.equal(log.restored(whole).snapshot(), whole);
  assert.equal(log.ask("list", { name: "", index: 0 }).requests, []);
});

test.run();
