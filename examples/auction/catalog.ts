import * as v from "valibot";
import { pageOf, query } from "viewstamp";
import type { Lot, State } from "./lots.ts";
import { withId } from "./mine.ts";

export const byPlace = (lot: Lot) => (lot.stage === "open" ? [0, lot.closesAt] : [1, -lot.closesAt]);

export const lots = query(
  v.object({ page: v.any() }),
  (state: State, { page }) => pageOf(page, (range) => state.lots.by(byPlace, [], range).map(withId)),
  { allow: "anyone" },
);
