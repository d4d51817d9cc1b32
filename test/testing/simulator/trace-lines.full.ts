// The readable trace of a run names each fault's victim, and the sender and receiver of each message.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulateSeed } from "../../../src/testing/simulator/simulation.ts";
import { realParts } from "./parts.ts";
import { campaignPlan } from "./plan.ts";

/** What is told of a few seeds in which nothing but this goes wrong, without the moments. */
async function traceOf(...faults: string[]): Promise<string[]> {
  const overrides = { nodes: 3, clients: 2, calls: 30, work: "calls", faults, faultEveryMs: 100 } as const;
  const lines: string[] = [];
  for (const seed of [1, 2, 3]) {
    const plan = campaignPlan(seed, overrides);
    const { trace, violation } = await simulateSeed(seed, plan, realParts(plan), true);
    assert.is(violation, undefined);
    lines.push(...trace);
  }
  return lines.map((line) =>
    line
      .trim()
      .replace(/^\S+\s+/, "")
      .replace(/\s+/, " "),
  );
}

test("nodes and clients say things to each other, and what was written is named", async () => {
  const trace = await traceOf();
  const expected = [
    /^client\d -> [abc] open \{.*"ttlMs"/,
    /^[abc] -> client\d opened \{/,
    /^client\d -> [abc] request \{/,
    /^[abc] -> client\d reply \{/,
    /^[abc] -> [abc] invoke \{/,
    /^[abc] -> [abc] invoked \{/,
    /^[abc] <- [abc] invoked \{/,
    /^[abc] wrote append/,
  ];
  for (const what of expected)
    assert.ok(
      trace.some((line) => what.test(line)),
      `${what}`,
    );
});

const befalls: Readonly<Record<string, readonly RegExp[]>> = {
  partition: [/^\w+ -\/> \w+ is cut$/, /^\w+ -> \w+ is whole again$/],
  "slow link": [/^\w+ -> \w+ is slow$/],
  "reset connections": [/^\w+ -\/- \w+: a connection is reset$/],
  "refused at a message": [/^[abc] refuses new connections$/, /^[abc] takes new connections again$/],
  pause: [/^[abc] is paused$/, /^[abc] goes on$/],
  suspend: [/^[abc] sleeps, the whole machine$/],
  "client pauses": [/^client\d (is paused|sleeps)/],
  "hanging disk": [/^[abc] has a disk that hangs/, /^[abc] has a disk that answers again$/],
  "slow disk": [/^[abc] is the one$/],
  "clock drift": [/^\w+ has a clock that runs at \d/],
  "wall clock set": [/^\w+ has its wall clock set by -?\d+ ms$/],
};

for (const [fault, lines] of Object.entries(befalls)) {
  test(`"${fault}" names its target`, async () => {
    const trace = await traceOf(fault);
    assert.ok(trace.includes(`-- ${fault}`));
    for (const what of lines)
      assert.ok(
        trace.some((line) => what.test(line)),
        `${what}`,
      );
  });
}

test.run();
