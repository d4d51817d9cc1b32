// One node of the cluster. Its id, directory, secret and peers come from the VIEWSTAMP_ variables.
import { setTimeout as sleep } from "node:timers/promises";
import { open } from "viewstamp";
import { auction } from "./machine.ts";
import { openLedger, settle } from "./settlement.ts";

const [origin = "", ledger = "sales.db"] = process.argv.slice(2);
const app = await open({ machines: [auction], origins: [origin] });
const db = openLedger(ledger);

let wasPrimary = false;
setInterval(async () => {
  const status = await app.node?.status();
  const isPrimary = status !== undefined && status.primary === app.node?.id;
  if (isPrimary && !wasPrimary) console.log(`${app.node?.id}: is the primary`);
  wasPrimary = isPrimary;
}, 500);

for (;;) {
  await settle(app.locks, app.machines.auction, db).catch((error) => console.error(`settlement: ${error.message}`));
  await sleep(1000);
}
