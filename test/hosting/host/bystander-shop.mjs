// The machine of bystander.mjs. Its handlers sleep instead of computing, so that several programs can run at once.
import * as v from "valibot";
import { command, defineMachine, query } from "viewstamp";

export const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const input = v.object({ ms: v.number(), page: v.optional(v.number()) });
const work = (_, { ms }) => block(ms);

export default defineMachine({
  name: "shop",
  version: 1,
  init: () => ({}),
  commands: { write: command(input, work) },
  queries: { read: query(input, work) },
});
