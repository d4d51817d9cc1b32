// The pages use the terms that readers search for. Code, quoted messages and anchors keep their spelling.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

/** Each term, with the phrases that can only mean it. */
const TERMS: Record<string, RegExp> = {
  failover: /\bfail-overs?\b/gi,
  handover: /\bhand-overs?\b/gi,
  shutdown: /\b(graceful|clean|during a|at a) stop\b/gi,
  "grace period": /\b(the|its|no) grace\b(?! period)/gi,
  instance: /\bcop(y|ies) of (a|an|the|your) (service|app|application)\b/gi,
  "certificate authority": /\b(an|the|private) authority\b/gi,
  fix: /\bmend(s|ed|ing)?\b/gi,
  "free quota": /\bwait(s|ed|ing)? for room\b|\broom is short\b/gi,
};

function corrections(text: string): string[] {
  const prose = text.replaceAll(/^```.*?^```$|`[^`\n]*`|"[^"\n]*"|\]\([^)]*\)/gms, "…").replaceAll(/\s+/g, " ");
  return Object.entries(TERMS).flatMap(([term, phrases]) =>
    (prose.match(phrases) ?? []).map((phrase) => `write "${term}" in "${phrase}"`),
  );
}

test("every page uses the field's terms", () => {
  assert.equal(
    markdownPages.flatMap((page) => corrections(readFile(page)).map((correction) => `${page}: ${correction}`)),
    [],
  );
});

test("a phrase is found across lines, but not in code, a message or an anchor", () => {
  const text = 'Each copy of\nyour service gets the grace\nperiod. `hand-over.ts` "room is short" [a](b.md#fail-over)';
  assert.equal(corrections(text), ['write "instance" in "copy of your service"']);
});

test.run();
