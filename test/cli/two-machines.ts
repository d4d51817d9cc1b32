// A module with a default export and another machine.
import * as v from "valibot";
import { command, defineMachine } from "../../src/kernel/machine/definitions/define.ts";

const counter = (name) =>
  defineMachine({
    name,
    version: 1,
    init: () => ({ count: 0 }),
    commands: { add: command(v.number(), (state, by) => (state.count += by)) },
  });

export const other = counter("other");
export default counter("main");
