/**
 * `viewstamp steal NAME`: takes a lock from its holder and passes it to the next waiter.
 * @module
 */
import { connectLocks } from "../../entry/locks.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import { clientText, holderText, plain, unheldNotes } from "../output/locks-report.ts";

export const steal: Command = {
  name: "steal",
  summary: "Take a lock from its holder, so that the next waiter gets it",
  positionals: ["NAME"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    json: { type: "boolean", help: "print one JSON object, with tokens as strings" },
  }),
  details: [
    "Prints a line for each previous holder: name, mode, session, owner, age and token. A holder is notified but may " +
      "keep working for a moment; only fencing tokens stop it. The exit code is 5 if the lock is not held.",
  ],
  run: async (args, terminal) => {
    const [name = ""] = args.positionals;
    const timeoutMs = timeoutOf(args);
    await using locks = await connectLocks({ ...accessOf(args), owner: "viewstamp steal", timeoutMs });
    const { held: named, pending } = await locks.query({ names: [name], timeoutMs });
    const held = named.filter(({ permits }) => permits === undefined);
    if (held.length === 0) {
      const hint = named.length > 0 ? " as a lock; the permits of a semaphore cannot be stolen" : "";
      const [note] = unheldNotes(name, { held, pending }).map((text) => `${text}; see viewstamp locks`);
      terminal.message(`viewstamp: ${note ?? `nobody holds ${JSON.stringify(name)}${hint}`}`);
      return exitCode.notFound;
    }
    const lock = await locks.acquire(name, { steal: true, timeoutMs });
    await lock.release();
    const from = held.length === 1 ? clientText(held[0]!) : `${held.length} holders`;
    if (args.has("json")) terminal.data(JSON.stringify({ name, robbed: held.map(plain) }));
    else {
      terminal.message(`viewstamp: stole ${JSON.stringify(name)} from ${from}, and released it`);
      for (const one of held) terminal.data(holderText(one));
    }
    return exitCode.ok;
  },
};
