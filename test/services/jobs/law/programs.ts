// Generated handlers. Every call has its own duration, so the order in which calls end follows from the program alone.
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Loose } from "../support.ts";

/** With more children open, the machine may wake their parent late, which would change the winner of a race. */
const MAX_CHILDREN = 2;

/** `isReleased` leaves out the calls that release 0.4.0 lacks. */
export function generate(seed: number, isReleased = false): Loose {
  const random = new Random(seed);
  const time = () => random.integer(1000, 200_000);
  let names = 0;
  let children = isReleased ? MAX_CHILDREN : 0;
  const step = () => ({
    op: "step",
    name: `s${names++}`,
    ms: time(),
    // A step that failed would succeed if it ran again, and the handler would take another branch.
    failures: random.pick([0, 0, 1, 1, 2]),
    options: !isReleased && random.chance(0.2) ? { attempts: random.pick([2, 3]), backoffMs: time() } : undefined,
    undo: !isReleased && (seed + names) % 3 === 0,
  });
  const leaf = () => {
    const op = random.pick(["step", "step", "step", "sleep", "sleep", "wait", "wait", "early", "child"]);
    const name = `${op}${names++}`;
    if (op === "sleep") return { op, name, ms: time() };
    if (op === "wait") return { op, name, ms: time(), timeoutMs: random.pick([undefined, time()]) };
    // An early message takes no time, so a step follows it.
    if (op === "early") return { op: "sequence", parts: [{ op: "wait", name, ms: 0 }, step()] };
    return op === "child" && children++ < MAX_CHILDREN ? { op, name, parts: [node(1, true)] } : step();
  };
  const node = (depth: number, isInLoop: boolean, isBranch = false) => {
    if (depth === 0 || (depth < 3 && random.chance(0.4))) return leaf();
    const op = random.pick([
      "sequence",
      "try",
      "try",
      "loop",
      "if",
      "read",
      "then",
      "all",
      "allSettled",
      "any",
      "race",
      "race",
    ]);
    if (op === "loop" && isInLoop) return leaf();
    const count = { try: 2, loop: 1, read: 1, if: 3 }[op] ?? (op === "then" ? 1 : random.pick([2, 2, 3]));
    return {
      op,
      isBranch,
      parts: Array.from({ length: count }, () =>
        node(depth - 1, isInLoop || op === "loop", isBranch || ["all", "any", "race"].includes(op)),
      ),
    };
  };
  return { op: "sequence", parts: [{ op: "try", parts: [node(3, false), leaf()] }, node(1, false)] };
}

/** What the law promises of an error. */
export function describe(error: Loose): unknown {
  if (error instanceof AggregateError) return error.errors.map(describe);
  if (error.code === "JobFailed") return error.code;
  return [error.name, error.message, error.code, error.status, error.cause && describe(error.cause)];
}

/** The result holds the value of every call that was awaited, and so shows each branch taken. */
export function interpret(node: Loose, job: Loose, world: Loose, suffix = ""): Promise<unknown> {
  const { op, parts } = node;
  const name = node.name + suffix;
  const run = (part, more = "") => interpret(part, job, world, suffix + more);
  const options = () => ({ ...node.options, ...world.undoOptions(name, node, job) });
  const ops = {
    step: () => job.step(name, (context) => world.effect(name, node, job, context), options()),
    shape: () => world.shape.run(job, (index) => run(parts[index]), world),
    sleep: () => job.sleep(name, node.ms),
    wait() {
      if (!job.signal?.aborted) world.expectMessage(job.id, name, node.ms);
      return job.waitFor(name, { timeoutMs: node.timeoutMs });
    },
    child: () => job.child(name, "q", { program: parts[0], suffix }, { id: name, ...options() }),
    async sequence() {
      const values: unknown[] = [];
      for (const part of parts) values.push(await run(part));
      return values;
    },
    async try() {
      try {
        return await run(parts[0]);
      } catch (error) {
        const next = await run(parts[1]);
        if (node.rethrows) throw error;
        return { caught: describe(error), next };
      }
    },
    loop: async () => [await run(parts[0], ".0"), await run(parts[0], ".1")],
    async if() {
      const value = await run(parts[0]);
      return [value, await run(parts[1 + (JSON.stringify([value]).length % 2)])];
    },
    // I/O outside any step, which the worker cannot see.
    async read() {
      await world.read();
      const value = await run(parts[0]);
      // At the end of a branch it would decide a race, which only recorded calls may do.
      if (!node.isBranch) await world.read();
      return value;
    },
    allSettled: async () =>
      (await Promise.allSettled(parts.map((part) => run(part)))).map((one: Loose) =>
        one.reason ? describe(one.reason) : one.value,
      ),
  };
  if (op === "then") return run(parts[0]).then((value) => ({ value }));
  if (op in ops) return ops[op]();
  const promises = parts.map((part) => run(part));
  // Only the reference looks at the promises, because that would count as a use.
  world.noteLosers?.(
    op,
    parts.flatMap((part, index) => (directName(part) ? { name: directName(part) + suffix, end: promises[index] } : [])),
  );
  return Promise[op](promises);
}

/** A combinator gets the promise of a call itself, unless an `async` function or another combinator is in between. */
function directName(node: Loose): string | undefined {
  return node.op === "then" ? directName(node.parts[0]) : node.name;
}
