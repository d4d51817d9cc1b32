/**
 * Mutants of subscriptions, watches and live queries.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const WATCH = "src/kv/client/watch.ts";
const MIRROR = "src/kv/client/mirror.ts";
const SUBSCRIPTIONS = "src/rsm/reads/subscriptions.ts";
const STALENESS = "src/rsm/reads/staleness.ts";
const SERVING = "src/rsm/primary/serving.ts";

function mutant(name: string, rules: number[], file: string, find: string, replace: string): Mutant {
  return { name: `subscriptions: ${name}`, rules, patches: [{ file, find, replace }] };
}

const POSITION = "this.#position = page.more ? page.version : pageAt;";

export const SUBSCRIPTION_MUTANTS: readonly Mutant[] = [
  mutant(
    "a batch has its newest transaction first",
    [19],
    WATCH,
    "const changes = [...first.changes];",
    "const changes = [...first.changes].sort((a, b) => b.version - a.version);",
  ),
  mutant("a watcher skips the rest of a long history", [20], WATCH, POSITION, "this.#position = pageAt;"),
  mutant("a watcher continues one index too late", [20], WATCH, POSITION, `${POSITION} this.#position++;`),
  mutant("a watcher continues one index too early", [21], WATCH, POSITION, POSITION.replace("pageAt", "pageAt - 1")),
  mutant(
    "a large transaction is yielded page by page",
    [22],
    WATCH,
    "while (page.partial === true) {",
    "while (false) {",
  ),
  mutant(
    "a changed name wakes no subscription",
    [20, 23, 31],
    STALENESS,
    "else for (const name of names) queries.named.match(name, this.invalidate);",
    "",
  ),
  mutant(
    "a machine without changed names wakes no live query",
    [23],
    STALENESS,
    "if (names === undefined) queries.anyNameChangedAt = applied;",
    "if (names === undefined) continue;",
  ),
  mutant(
    "a subscriber is held without a look at the result that it has",
    [20, 23],
    SUBSCRIPTIONS,
    "if (subscriber.known === fingerprint) group.held.add(subscriber);",
    'if (subscriber.known !== "") group.held.add(subscriber);',
  ),
  mutant(
    "a primary that stops serving drops its subscribers silently",
    [20, 23],
    SERVING,
    "this.#declineAll(this.#subscriptions.cancel());",
    "this.#subscriptions.cancel();",
  ),
  mutant(
    "a client does not subscribe again on a new connection",
    [20, 23],
    "src/client/engine.ts",
    "this.#subscriptions.resendAll();",
    "",
  ),
  mutant(
    "a mirror renews its age before the probe is answered",
    [31],
    MIRROR,
    "const after = this.#position;",
    "const after = this.#position; this.#confirmedAt = sentAt;",
  ),
  {
    ...mutant(
      "a mirror takes a probe for proof before the copy has caught up",
      [31],
      MIRROR,
      "if (this.#position < index) await this.#reach(index, options.signal);",
      "",
    ),
    why: "a probe seldom overtakes a change, and a seed of plain calls takes a third of the time",
    overrides: { work: "calls" },
  },
];
