// A new version that lacks a hook of the one before is refused, unless its definition shows that this is meant.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { throwsCode } from "./support.ts";

const plain = { name: "holds", version: 1, init: () => ({}), commands: { hold: command(v.number(), () => {}) } };
const hooks = { deadline: () => undefined, tick() {}, sessionEnded() {}, notices: () => [] };
const v1 = defineMachine({ ...plain, ...hooks });
const after = (previous, more = {}) =>
  defineMachine({ ...plain, version: previous.version + 1, previous, migrate: (old) => old, ...more });

const dropped = { tick: undefined, sessionEnded: undefined, notices: undefined };

for (const [what, define] of Object.entries({
  "repeats the hooks": () => after(v1, hooks),
  "spreads the previous one": () => defineMachine({ ...v1, version: 2, previous: v1 }),
  "sets the hooks to undefined": () => after(v1, dropped),
  "retires the machine": () => after(v1, { commands: {} }),
  "follows one without hooks": () => after(defineMachine(plain)),
  "follows the one that dropped them": () => after(after(v1, dropped)),
  "extends a built-in machine": () => defineMachine({ ...kv, version: kv.version + 1, previous: kv }),
}))
  test(`a version that ${what} is accepted`, () => assert.not.throws(define));

for (const hook of Object.keys(dropped))
  test(`a version that forgets ${hook} is refused, and the error says what to write`, () => {
    const others = Object.fromEntries(Object.entries(dropped).filter(([name]) => name !== hook));
    const text = new RegExp(`^version 2 of machine "holds" lacks the ${hook} of version 1.*${hook}: undefined`);
    throwsCode(() => after(v1, others), "InvalidOptions", text);
  });

test.run();
