// Changes to job.data and to results while steps run. law/changes.ts has the same in generated handlers.
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { test } from "../../harness/virtual-time.ts";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate, type Loose } from "./support.ts";

const MINUTE = 60_000;
const check = (name: string, body, options = {}) => rule(name, body, { handlerWaitMs: 0, ...options });
const nothing = () => {};
const io = () => new Promise(setImmediate);
const newData = () => ({
  n: 1,
  list: [{ n: 1 }, { n: 0 }],
  map: new Map([[1, 1]]),
  set: new Set([1]),
  at: new Date(1),
  bytes: Uint8Array.of(1),
});
/** Deno's `structuredClone` wraps the error of a getter in its own, so there the fields are read first. */
function copyOf(data) {
  if ("Deno" in globalThis) JSON.stringify(data);
  return structuredClone(data);
}
const ROOTS = { "job.data": (job) => job.data, "a result": (job) => job.step("load", newData) };

async function runWith(app, data: unknown, handler, options = {}) {
  const errors: Loose[] = [];
  app.jobs.work("q", handler, { onError: (error, job) => errors.push([error, structuredClone(job.data)]) });
  await app.jobs.add("q", data, { id: "j", ...options });
  await app.advance(DAY - 1);
  return { ...(await app.jobs.get("q", "j")), errors };
}

const CHANGES = {
  "a field": (data) => data.n++,
  "the set of fields": (data) => delete data.n,
  "a nested field": (data) => data.list[0].n++,
  "an array": (data) => data.list.pop(),
  "the order of an array": (data) => data.list.sort((a, b) => a.n - b.n),
  "a Map": (data) => data.map.set(1, 2),
  "a Set": (data) => data.set.add(2),
  "a Date": (data) => data.at.setTime(2),
  "a byte": (data) => data.bytes[0]++,
};

for (const [where, rootOf] of Object.entries(ROOTS))
  for (const [what, change] of Object.entries(CHANGES)) {
    const handlerOf = (seen: unknown[], isRepeated: boolean) => async (job) => {
      const data = await rootOf(job);
      let hasRun = false;
      await job.step("edit", () => void (hasRun = change(data) !== null));
      if (isRepeated && !hasRun) change(data);
      await job.step("before", () => void seen.push(copyOf(data)));
      await job.sleep("rest", MINUTE);
      await job.step("after", () => void seen.push(copyOf(data)));
    };
    const changed = newData();
    change(changed);

    check(`a replay that lacks a step's change to ${what} in ${where} fails at once`, async ({ app }) => {
      const seen = [];
      const { state, attempt, error, errors } = await runWith(app, newData(), handlerOf(seen, false));
      assert.equal([state, attempt, seen, errors.length], ["failed", 1, [changed], 1]);
      assert.match(error, 'changed while step "edit" ran');
    });

    check(`a replay that repeats a change to ${what} in ${where} goes on`, async ({ app }) => {
      const seen = [];
      const { state } = await runWith(app, newData(), handlerOf(seen, true));
      assert.equal([state, seen], ["done", [changed, changed]]);
    });
  }

const send = async (message) => {
  message.isMultiple ??= false;
  message.headers ??= {};
  await microtasks(40);
  message.headers.id = Math.random();
};

for (const [what, [end, expected]] of Object.entries({
  "nothing reads it": [(job) => job.data.to, "done"],
  "the handler overwrites it": [(job) => Object.assign(job.data, { isMultiple: true }).isMultiple, "done"],
  "the handler reads it": [(job) => job.data.isMultiple, "failed"],
  "a step reads it": [(job) => job.step("log", () => job.data.headers.id), "failed"],
  "a step returns it": [(job) => job.step("log", () => job.data), "failed"],
  "the handler returns it": [(job) => job.data, "failed"],
  "a child gets it": [(job) => job.child("c", "c", job.data), "failed"],
  "a commit stores it": [(job) => job.commit({ result: job.data }), "failed"],
} as const))
  check(`a job whose step has added a field is ${expected} if ${what}`, async ({ app }) => {
    const { state, attempt, timeline, steps } = await runWith(app, { to: "ada" }, async (job) => {
      await job.step("send", () => send(job.data));
      await job.sleep("rest", MINUTE);
      await job.step("new", nothing);
      return end(job);
    });
    assert.equal([state, attempt], [expected, 1]);
    for (const shown of [timeline, steps])
      assert.equal(
        shown.slice(0, 3).map(({ name }) => name),
        ["send", "rest", "new"],
      );
  });

check("a step that replaces job.data fails the replay", async ({ app }) => {
  const { error } = await runWith(app, 1, async (job) => {
    await job.step("edit", () => void (job.data = 2));
    await job.sleep("rest", MINUTE);
  });
  assert.match(error, '"job.data" changed');
});

for (const count of [1, 3, 20])
  for (const [how, options] of Object.entries({ "its own attempts": { attempts: 2 }, "the job's attempts": {} }))
    check(`one of ${count} steps may change its argument, throw, and use ${how}`, async ({ app }) => {
      const deliver = flaky(1);
      const mail = async (message) => {
        await microtasks(40);
        message.isMultiple ??= false;
        await new Promise(setImmediate);
        if (message.n === 0) deliver();
      };
      const messages = Array.from({ length: count }, (_, n) => ({ n }));
      const handler = (job) => Promise.all(job.data.map((one) => job.step(`${one.n}`, () => mail(one), options)));
      app.jobs.work("q", handler, { onError() {} });
      await app.jobs.add("q", messages, { id: "j" });
      await app
        .drain()
        .then(() => app.advance(MINUTE))
        .then(app.drain);
      assert.equal([(await app.jobs.get("q", "j")).state, deliver.runs], ["done", 2]);
    });

check("a polling step that changes the data adds nothing to the journal", async ({ app }) => {
  const poll = flaky(50, new RetryAfter(1000));
  const { result } = await runWith(app, [], async (job) => {
    await job.step("poll", () => void job.data.push(poll.runs < 50 ? job.data.push(0) && poll() : poll()));
    return job.data;
  });
  assert.equal(result, [51]);
});

check("the changes of a step's failed attempts do not bind later ones", async ({ app }) => {
  const card = flaky(3);
  const handler = async (job) => {
    await job.step("card", () => {
      if (card.runs < 3) job.data.push("declined");
      card();
    });
    await job.sleep("rest", MINUTE);
    return job.step("log", () => job.data);
  };
  assert.equal((await runWith(app, [], handler, { attempts: 5 })).result, []);
});

for (const error of [new Error("declined"), new RetryAfter(1000)])
  check(`a change before a caught ${error.name} is noted, although no call follows`, async ({ app }) => {
    const start = (job) => job.step("card", () => job.data.push(1) && fail(error)).catch(nothing);
    const first = app.jobs.work("q", (job) => start(job).then(hang));
    await app.jobs.add("q", [], { id: "j" });
    await app.advance(1000);
    await first.close({ graceMs: 0 });
    assert.match((await runWith(app, [], start)).error, 'changed while step "card" ran');
  });

check("a catch beside a running step may note an error that a later attempt does not have", async ({ app }) => {
  const [card, answer] = [flaky(1), gate()];
  const { state } = await runWith(app, [], async (job) => {
    const first = job.step("card", card).catch((error) => job.data.push(error) && answer.open());
    await Promise.all([first, job.step("slow", () => answer.then(nothing))]);
    if (job.data.length > 0) throw new AggregateError(job.data.splice(0));
  });
  assert.is(state, "done");
});

check("a handler may put the time into its data as it begins a step or gets a result", async ({ app }) => {
  const answer = gate();
  const { state } = await runWith(app, [], async (job) => {
    const slow = job.step("slow", () => answer.then(nothing));
    job.data.push(Math.random());
    await job.step("quick", nothing);
    job.data.push(Math.random());
    await job.step("open", answer.open).then(() => slow);
    await job.sleep("rest", MINUTE);
  });
  assert.is(state, "done");
});

for (const [which, index] of Object.entries({ first: 0, last: 1499 }))
  check(`a change to the ${which} of 1,500 results is noted`, async ({ app }) => {
    const { state } = await runWith(app, 0, async (job) => {
      const results = await Promise.all(Array.from({ length: 1500 }, (_, n) => job.step(`${n}`, () => [n])));
      await job.step("edit", () => results[index].pop());
      await job.sleep("rest", MINUTE);
    });
    assert.is(state, "failed");
  });

check("changes that need several notes are all checked", async ({ app }) => {
  const { error } = await runWith(app, 0, async (job) => {
    const rows = await job.step("load", () => Array.from({ length: 8000 }, () => ({})));
    await job.step("edit", () => void rows.forEach((row) => void (row.seen = true)));
    await job.sleep("rest", MINUTE);
    return job.step("read", () => rows.at(-1).seen);
  });
  assert.match(error, '"7999.seen" in the result of "load" changed');
});

for (const [what, [read, doubt]] of Object.entries({
  "its result": [(id) => id, ""],
  "a lost change": [(_, job) => job.data.id, 'not undone: "insert" (in doubt); '],
} as const))
  check(`an undo runs after a change, and may read ${what}`, async ({ app }) => {
    const undone: unknown[] = [];
    const { error } = await runWith(app, { list: [] }, async (job) => {
      const insert = () => job.data.list.push(0) && (job.data.id = 7);
      await job.step("insert", insert, { undo: (id) => void undone.push(read(id, job)) });
      await job.sleep("rest", MINUTE);
      await job.step("ship", assert.unreachable);
    });
    assert.equal(undone, [doubt ? undefined : 7]);
    assert.ok(error.startsWith(`${doubt}ViewstampError`), error);
  });

check("a note is no step of a saga", async ({ app }) => {
  const { error } = await runWith(app, {}, async (job) => {
    await job.step("send", () => send(job.data), { undo: nothing });
    throw new PermanentError("no");
  });
  assert.equal([error, await app.jobs.retryAll("q", "failed")], ["PermanentError: no", 1]);
});

check("a rehearsal gets its own copy of the data, as the handler got it", async ({ app }) => {
  const verify = flaky(1);
  const { result } = await runWith(app, { todo: ["archive", "verify"] }, async (job) => {
    await job.step("send", () => send(job.data));
    await job.step(job.data.todo.pop(), verify).catch((error) => job.step("alert", nothing).then(() => fail(error)));
    return [await job.version("v", 2), job.data.todo];
  });
  assert.equal(result, [2, ["archive"]]);
});

check(
  "openTest with replay runs the handler again after each step, and no step twice",
  async ({ app }) => {
    const log: string[] = [];
    const { result, attempt } = await runWith(app, 0, async (job) => {
      log.push("top");
      let local = 0;
      await job.step("a", () => log.push("a") && ++local);
      await Promise.all(["b", "c"].map((name) => job.step(name, () => log.push(name))));
      await app.locks.request("lock", () => job.step("d", () => log.push("d")));
      return local;
    });
    assert.equal([log.join(" "), result, attempt], ["top a top b c top d", 0, 1]);
  },
  { replay: true },
);

test("openTest refuses a replay that is no boolean", async () => {
  assert.is((await openTest({ replay: "yes" as never }).catch((error) => error)).code, "InvalidOptions");
});

for (const [what, options] of Object.entries({ steps: {}, "steps with an undo": { undo() {} } }))
  check(`a handler may change job.data as it begins ${what}`, async ({ app }) => {
    app.jobs.work("q", async (job) => {
      const steps: unknown[] = [];
      for (const { todo } = job.data; todo.length > 0; todo.shift())
        steps.push(job.step(todo[0], async () => await 1, options));
      await Promise.all(steps);
      await job.sleep("rest", MINUTE);
      return job.data;
    });
    await app.jobs.add("q", { todo: ["a", "b"] }, { id: "j" });
    await app.advance(2 * MINUTE);
    assert.equal((await app.jobs.get("q", "j")).result, { todo: [] });
  });

check("a handler may put the results of parallel steps into job.data", async ({ app }) => {
  const answer = gate();
  app.jobs.work("q", async (job) => {
    await Promise.all([
      job.step("a", () => 1).then((a) => (job.data.a = a)),
      job.step("b", () => answer.then(() => 2)).then((b) => (job.data.b = b)),
    ]);
    await job.sleep("rest", MINUTE);
    return job.data;
  });
  await app.jobs.add("q", {}, { id: "j" });
  await app.advance(MINUTE);
  answer.open();
  await app.advance(2 * MINUTE);
  assert.equal((await app.jobs.get("q", "j")).result, { a: 1, b: 2 });
});

async function microtasks(count: number) {
  while (count-- > 0) await undefined;
}

for (const [what, options] of Object.entries({ steps: {}, "steps with an undo": { undo() {} } }))
  check(`parallel branches may change job.data between their ${what}`, async ({ app }) => {
    const answer = gate();
    app.jobs.work("q", async (job) => {
      const branch = async (item, index) => {
        await microtasks(2);
        for (const name of ["a", "b"]) {
          item.last = name;
          item[name] = await job.step(name + index, () => (index === 0 ? answer.then(() => 0) : index), options);
          await microtasks(index);
        }
      };
      await Promise.all(job.data.map(branch));
      await job.sleep("rest", MINUTE);
      return job.data;
    });
    await app.jobs.add("q", [{}, {}, {}], { id: "j" });
    await app.advance(MINUTE);
    answer.open();
    await app.advance(2 * MINUTE);
    assert.equal(
      (await app.jobs.get("q", "j")).result,
      [0, 1, 2].map((n) => ({ last: "b", a: n, b: n })),
    );
  });

const transfer = ({ bytes }) => void structuredClone(bytes, { transfer: [bytes.buffer] });

for (const [where, rootOf] of Object.entries(ROOTS))
  for (const [what, [inHandler, inStep]] of Object.entries<Loose>({
    "a step transfers bytes": [nothing, transfer],
    "the handler transfers bytes": [transfer, nothing],
    "a getter throws": [
      (data) => Object.defineProperty(data, "user", { enumerable: true, get: () => fail(new Error("no")) }),
      nothing,
    ],
    "a proxy is revoked": [(data) => Object.assign(data, Proxy.revocable({}, {})), (data) => data.revoke()],
  }))
    check(`a job goes on if ${what} in ${where}`, async ({ app }) => {
      const handler = async (job) => {
        const data = await rootOf(job);
        await job.step("first", nothing);
        inHandler(data);
        await job.step("use", () => inStep(data));
        await job.sleep("rest", MINUTE);
        return job.step("last", () => data.n);
      };
      app.jobs.work("q", handler);
      await app.jobs.add("q", newData(), { id: "j", attempts: 1 });
      await app.advance(2 * MINUTE);
      assert.is((await app.jobs.get("q", "j")).result, 1);
    });

check("the worker calls no getter of an attached object, and still watches its other fields", async ({ app }) => {
  let calls = 0;
  const { error } = await runWith(app, {}, async (job) => {
    const result = await job.step("load", () => ({}));
    result.view = Object.defineProperty({ n: 0 }, "calls", { enumerable: true, get: () => ++calls });
    await job.step("edit", () => void result.view.n++);
    await job.sleep("rest", MINUTE);
    return result.view.n;
  });
  assert.is(calls, 0);
  assert.match(error, '"view.n" in the result of "load" changed');
});

check("a replay fails even if the handler catches the error of a stale field", async ({ app }) => {
  const { error } = await runWith(app, {}, async (job) => {
    await job.step("add", () => void (job.data.price = 1));
    await job.sleep("rest", MINUTE);
    return job.step("read", () => job.data.price).catch(() => 0);
  });
  assert.match(error, "lacks the change");
});

check("a replay fails on every runtime if a step clones a stale field", async ({ app }) => {
  const clones = [];
  const { state, error } = await runWith(app, {}, async (job) => {
    await job.step("add", () => void (job.data.price = 1));
    await job.sleep("rest", MINUTE);
    await job.step("read", () => void clones.push(structuredClone(job.data)));
  });
  assert.equal([state, clones], ["failed", []]);
  assert.match(error, '"job.data.price" changed while step "add" ran');
});

check("a replay in the same process may read a shared object that has changed since", async ({ app }) => {
  const shared = { price: 10 };
  const { result } = await runWith(app, {}, async (job) => {
    job.data.shared = shared;
    await job.step("bill", () => io().then(() => void shared.price++));
    await job.step("refresh", () => void setImmediate(() => shared.price++));
    await job.sleep("rest", MINUTE);
    return job.step("read", () => shared);
  });
  assert.equal(result, { price: 12 });
});

check("a replay fails if the handler has reset a shared object that a step has filled", async ({ app }) => {
  const shared: number[] = [];
  const { error } = await runWith(app, {}, async (job) => {
    shared.length = 0;
    job.data.shared = shared;
    await job.step("fill", () => io().then(() => void shared.push(1)));
    await job.sleep("rest", MINUTE);
    return shared;
  });
  assert.match(error, "lacks the change");
});

for (const [what, goOn] of Object.entries({ "goes on to I/O": io, ends: nothing }))
  check(`a change is noted if its step awaits a call through a function, and ${what}`, async ({ app }) => {
    const { error } = await runWith(app, { price: 100 }, async (job) => {
      const coupon = (async () => await job.step("coupon", () => io().then(() => 20)))();
      const discount = job.step("discount", async () => {
        const off = await coupon;
        job.data.price -= off;
        await goOn();
      });
      await Promise.all([discount, coupon.then(() => job.step("audit", nothing))]);
      await job.sleep("rest", MINUTE);
      return job.data.price;
    });
    assert.match(error, "lacks the change");
  });

test.run();
