// The exact views and the time limits of further stories that test/scenarios plays on real processes.
import { test } from "uvu";
import { scenario } from "./scenario.ts";
import { TTL_MS } from "./visitor.ts";

const three = { nodes: 3 };

for (const [has, misses] of ["bc", "cb"]) {
  scenario(
    22,
    `a request for a lock reached only ${has}, and its client dies; the lock comes free`,
    three,
    async (s) => {
      const [client, other] = [s.visitor(), s.visitor()];
      await s.within("a session is open", client.core.openSession());
      s.moments.whenOnlyOneHas({ primary: "a", has: has!, misses: misses! }, () => {
        client.die();
        s.kill("a");
      });
      client.locks.acquire("house").catch(() => {});
      await s.until(`only ${has} has the request`, () => !s.node("a").up);
      await s.writableView("bc");
      await s.within("the lock comes free", other.locks.acquire("house"), TTL_MS + 1_000);
      s.rejoin("a");
      s.restart("a");
      await s.writableView("abc");
      s.hadViews("Abc", "Bc", "aBc");
    },
  );
}

scenario(24, "a paused backup costs two views", three, async (s) => {
  await s.steadily({ everyMs: 100 }).goesOn();
  s.pause("c");
  await s.writableView("ab");
  await s.passes(10_000);
  s.resume("c");
  await s.writableView("abc");
  s.hadViews("Abc", "Ab", "Abc");
});

scenario(25, "the primary answers heartbeats but its disk hangs", three, async (s) => {
  const load = s.steadily();
  await load.goesOn();
  s.node("a").disk.hang();
  await s.writableView("bc", { primary: "b" });
  await load.goesOn();
  s.node("a").disk.unhang();
  await s.writableView("abc");
  await load.goesOn();
});

scenario(26, "a joiner takes over in the view after its admission", three, async (s) => {
  s.kill("a");
  await s.writableView("bc");
  s.restart("a");
  s.moments.diesOn("b", ({ event }) => event === "view");
  await s.until("b dies as a is admitted", () => !s.node("b").up);
  await s.writableView("ac");
  s.hadViews("Abc", "Bc", "aBc", "Ac");
});

test.run();
