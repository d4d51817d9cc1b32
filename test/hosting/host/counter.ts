import process from "node:process";
import { isMainThread } from "node:worker_threads";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";

export const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ count: 0 }),
  commands: {
    add: command(v.number(), (state, by) => (state.count += by)),
    block: command(v.number(), (_, ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)),
  },
  queries: {
    isInMainThread: query(v.undefined(), () => isMainThread),
    endThread: query(v.picklist(["exit", "throw"]), (_, how) => {
      // If the thread ends before it has answered, the client repeats the query at the next node.
      if (isMainThread) return;
      setTimeout(() => {
        if (how === "exit") process.exit(3);
        throw new Error("thrown in the thread");
      }, 20);
    }),
  },
});
