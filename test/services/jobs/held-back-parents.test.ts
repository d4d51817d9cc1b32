// In a shortage, a queue starts no fresh jobs while its children in other queues take too much.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ids, Replica } from "./support.ts";

const WORKER = { host: "h", level: 4 };

test("a queue that a child holds back is woken when the child shrinks, also if it does not end", () => {
  const replica = new Replica();
  const childWork = (take, outcomes = []) => replica.work("1.2", take, outcomes, { ...WORKER, queue: "c" });
  const childBytes = () => replica.state.ledger.childBytes.get("q");
  replica.add("parent");
  const [{ id, token }] = replica.work("1.1", 1, [], WORKER).jobs;
  replica.run("journal", {
    queue: "q",
    id,
    token,
    from: 0,
    records: [{ kind: "child", name: "c", job: { queue: "c" } }],
  });
  const [child] = childWork(1).jobs;
  const freeBytes = replica.state.queues.get("q").begunBytes + childBytes() - 1;
  replica.state.shortage = { freeBytes, reserveBytes: 0, shareBytes: 0, maxBegunBytes: 1e6 };
  replica.add("fresh");
  assert.equal(ids(replica.work("1.1", 1, [], WORKER)), []);
  replica.woken();

  childWork(0, [{ id: child.id, token: child.token, ok: false, next: { type: "retry", ms: 86_400_000 } }]);
  assert.equal(replica.woken(), ["1.1"]);
  assert.equal(ids(replica.work("1.1", 1, [], WORKER)), ["fresh"]);
});

test.run();
