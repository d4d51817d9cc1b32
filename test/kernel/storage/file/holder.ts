// Holds a data directory and writes to it until it is killed. Prints the last acknowledged log index on each line.
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { open, write } from "../drive.ts";
import { endOf, entriesFrom } from "../model.ts";

const storage = fileStorage(process.argv[2]!);
// Deno prints no `code` for an uncaught error.
const opened = await open(storage).catch((error) => {
  console.error(`${error.code}: ${error.message}`);
  process.exit(1);
});
let end = endOf(opened);
process.stdout.write(`open ${end.seqno}\n`);
for (;;) {
  await write(storage, { kind: "append", entries: entriesFrom(end, 1, 3, 200) });
  end = { vid: 1, seqno: end.seqno + 3 };
  process.stdout.write(`${end.seqno}\n`);
  // The test has seen enough writes by then, and needs the CPU for other processes.
  if (end.seqno > 300) await sleep(10);
}
