// What the compiler refuses (see test/types/machine.ts) is also refused at run time.
import { test } from "uvu";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { throwsCode } from "./support.ts";

const init = (): Map<string, number> => new Map();

test("an asynchronous schema is refused", () => {
  throwsCode(() => command(v.pipeAsync(v.string()), () => 1), "InvalidOptions");
});

test("reserved names, names that are no identifiers and unknown fields are refused", () => {
  const put = command(v.string(), (state: Map<string, number>, key) => void state.set(key, 1));
  const get = query(v.string(), (state: Map<string, number>, key) => state.get(key));
  const refused: (() => unknown)[] = [
    () => defineMachine({ name: "a", version: 1, init, commands: { close: put } }),
    // biome-ignore lint/suspicious/noThenProperty: that it is refused is the test
    () => defineMachine({ name: "a", version: 1, init, commands: { put }, queries: { then: get } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { toString: put } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { "put-all": put } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { "": put } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { [Symbol.iterator]: put } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { put }, queries: { put: get } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { get } }),
    () => defineMachine({ name: "a", version: 1, init, commands: {}, queries: { put } }),
    () => defineMachine({ name: "session", version: 1, init, commands: { put } }),
    () => defineMachine({ name: "1st", version: 1, init, commands: { put } }),
    () => defineMachine({ name: "a", version: 1, init, commands: { put }, querys: { get } }),
    () => defineMachine({ name: "a", init, commands: { put } }),
  ];
  for (const define of refused) throwsCode(define, "InvalidOptions");
});

test("names that are only known at run time are checked there", () => {
  const name: string = ["then"].join("");
  const commands: Record<string, typeof put> = {};
  const put = command(v.string(), (state: Map<string, number>, key) => void state.set(key, 1));
  commands[name] = put;
  throwsCode(() => defineMachine({ name: "a", version: 1, init, commands }), "InvalidOptions", /"then"/);
  throwsCode(() => defineMachine({ name, version: 1, init, commands: { put } }), "InvalidOptions", /"then"/);
});

test.run();
