// Moves the issues of a board with two indexes from stage to stage, reads pages of them, and opens the data again.
import { inFlight, openWith } from "./lib/common.mjs";

const first = await openWith("board", 50_000);
await inFlight(50, 20_000, (n) => first.machines.board.advance((n * 7919) % 50_000));
await first.close();

const app = await openWith("board", 0);
const pages = await inFlight(10, 1000, (n) => app.machines.board.assignedTo(`user${n % 100}`));
console.log(pages.flat().length, pages[7].slice(0, 3), await app.machines.board.oldestIn(1));
await app.close();
