/**
 * The rules that hold for any machine, in order. The campaigns add those of the built-in machines.
 * @module
 */

import type { Rule } from "./rule.ts";
import { committedEntries } from "./rules/committed-entries.ts";
import { durableBeforeSent } from "./rules/durable-before-sent.ts";
import { equalStates } from "./rules/equal-states.ts";
import { exactlyOnce } from "./rules/exactly-once.ts";
import { freshReads } from "./rules/fresh-reads.ts";
import { inSync } from "./rules/in-sync.ts";
import { keepAlives } from "./rules/keep-alives.ts";
import { liveness } from "./rules/liveness.ts";
import { noAmnesia } from "./rules/no-amnesia.ts";
import { noCorruption } from "./rules/no-corruption.ts";
import { noOldCommits } from "./rules/no-old-commits.ts";
import { notifications } from "./rules/notifications.ts";
import { onePrimary } from "./rules/one-primary.ts";
import { oneValue } from "./rules/one-value.ts";

export const RULES: readonly Rule[] = [
  oneValue,
  durableBeforeSent,
  inSync,
  onePrimary,
  noOldCommits,
  noAmnesia,
  committedEntries,
  freshReads,
  exactlyOnce,
  equalStates,
  noCorruption,
  keepAlives,
  notifications,
  liveness,
];
