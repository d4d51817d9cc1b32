/**
 * `viewstamp steal NAME`: takes a lock from its holder and passes it to the next waiter.
 * @module
 */
import { connectLocks } from "../../entry/locks.ts";
import type { LockClient } from "../../services/locks/client/client.ts";
import type { LockInfo } from "../../services/locks/client/types.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { clientText, holderText, plain, unheldNotes } from "../output/locks-report.ts";

export const steal: Command = {
  name: "steal",
  summary: "Take a lock from its holder, so that the next waiter gets it",
  positionals: ["NAME"],
  options: clientOptions({
    token: { type: "string", value: "TOKEN", help: "take it only from the holder that has this fencing token" },
    "timeout-ms": timeoutOption,
    json: { type: "boolean", help: "print one JSON object, with tokens as strings" },
  }),
  details: [
    "Prints a line for each previous holder: name, mode, session, owner, age and token. A holder is notified but may " +
      "keep working for a moment; only fencing tokens stop it. The exit code is 5 if the lock is not held, or has " +
      "passed to another holder meanwhile.",
    "The nodes do not log a steal, so keep the output if you need a record. A semaphore's permit cannot be stolen.",
  ],
  run: async (args, terminal) => {
    const [name = ""] = args.positionals;
    const timeoutMs = timeoutOf(args);
    const text = args.text("token", "0");
    if (!/^\d{1,19}$/.test(text)) throw new UsageError("--token must be a fencing token, as viewstamp locks shows it");
    const token = args.has("token") ? BigInt(text) : undefined;
    await using locks = await connectLocks({ ...accessOf(args), owner: "viewstamp steal", timeoutMs });
    const { held: named, pending } = await locks.query({ names: [name], timeoutMs });
    const held = named.filter(({ permits }) => permits === undefined);
    if (held.length === 0) {
      const hint = named.length > 0 ? " as a lock; the permits of a semaphore cannot be stolen" : "";
      const [note] = unheldNotes(name, { held, pending }).map((text) => `${text}; see viewstamp locks`);
      terminal.message(`viewstamp: ${note ?? `nobody holds ${JSON.stringify(name)}${hint}`}`);
      return exitCode.notFound;
    }
    const robbed = await stealFrom(locks, name, held, token);
    if (robbed.length === 0) {
      const why = token === undefined ? "was released meanwhile" : `is not held with token ${token}`;
      terminal.message(`viewstamp: ${JSON.stringify(name)} ${why}, so nothing was stolen; see viewstamp locks`);
      return exitCode.notFound;
    }
    const from = robbed.length === 1 ? clientText(robbed[0]!) : `${robbed.length} holders`;
    if (args.has("json")) terminal.data(JSON.stringify({ name, robbed: robbed.map(plain) }));
    else {
      terminal.message(`viewstamp: stole ${JSON.stringify(name)} from ${from}, and released it`);
      for (const one of robbed) terminal.data(holderText(one));
    }
    return exitCode.ok;
  },
};

/** Returns the listed holders that have lost the lock. */
async function stealFrom(
  locks: LockClient,
  name: string,
  held: readonly LockInfo[],
  token: bigint | undefined,
): Promise<readonly LockInfo[]> {
  const tokens = held.map((one) => one.token!).filter((one) => token === undefined || one === token);
  const ended = new Set(await locks.steal(name, tokens));
  return held.filter((one) => ended.has(one.token!));
}
