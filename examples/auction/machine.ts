import { defineMachine } from "viewstamp";
import { bid } from "./bids.ts";
import { byPlace, lots } from "./catalog.ts";
import { byStage, calendarDeadline, tick } from "./closing.ts";
import { init, list } from "./lots.ts";
import { byLeader, mine } from "./mine.ts";
import { settle, sold } from "./sales.ts";

export const auction = defineMachine({
  name: "auction",
  version: 1,
  calendar: true,
  init,
  commands: { list, bid, settle },
  queries: { mine, sold, lots },
  indexes: { lots: { byLeader, byStage, byPlace } },
  calendarDeadline,
  tick,
});
