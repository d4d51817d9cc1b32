import * as v from "valibot";
import { command, query } from "viewstamp";
import { byStage } from "./closing.ts";
import type { State } from "./lots.ts";
import { withId } from "./mine.ts";

export const sold = query(
  v.undefined(),
  ({ lots }: State) => lots.by(byStage, ["sold"]).take(50).map(withId).toArray(),
  { allow: "server" },
);

export const settle = command(
  v.number(),
  ({ lots }: State, id) => {
    const lot = lots.get(id);
    if (lot?.stage === "sold") lots.set(id, { ...lot, stage: "over" });
  },
  { allow: "server" },
);
