// The coverage check knows every rare path that the code reports.
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { noTotals } from "./campaign.ts";
import { FAULT_KINDS, KNOWN_PATHS, missing, whyNotJudged } from "./coverage.ts";

test("every rare path is demanded of a campaign, or known to be none of its own", () => {
  const found = ["config", "paxos", "rsm"].flatMap((layer) => {
    const folder = new URL(`../../../src/kernel/${layer}/`, import.meta.url);
    const files = readdirSync(fileURLToPath(folder), { recursive: true, encoding: "utf8" });
    return files
      .filter((name) => name.endsWith(".ts"))
      .flatMap((name) => [
        ...readFileSync(new URL(name.replaceAll("\\", "/"), folder), "utf8").matchAll(/\.path\("(\w+)"/g),
      ]);
  });
  assert.equal([...new Set(found.map(([, name]) => name))].sort(), [...KNOWN_PATHS].sort());
});

test("a campaign that is too small, not the usual one, or failed is not judged", () => {
  const all = { ...noTotals(), seeds: 400 };
  assert.is(whyNotJudged({}, all), undefined);
  assert.match(whyNotJudged({}, { ...all, seeds: 399 }) ?? "", "399 seeds");
  assert.match(whyNotJudged({ nodes: 3 }, all) ?? "", "usual draw");
  assert.match(whyNotJudged({}, { ...all, failures: [{ seed: 1, rule: 1, statement: "", text: "" }] }) ?? "", "failed");
});

test("faults are demanded of hundreds of seeds, rare paths of a thousand", () => {
  const counts = Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 1]));
  assert.equal(missing({ ...noTotals(), seeds: 400 }), FAULT_KINDS);
  assert.equal(missing({ ...noTotals(), seeds: 999, counts }), []);
  assert.ok(missing({ ...noTotals(), seeds: 1000, counts }).includes("path learnerJoined"));
});

test.run();
