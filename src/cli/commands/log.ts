/**
 * `viewstamp log verify DIR` and `viewstamp log dump DIR`: inspect a data directory without changing it.
 * @module
 */

import { readdir, stat } from "node:fs/promises";
import { resolve } from "node:path";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { asStorageError } from "../../kernel/storage/errors.ts";
import { leftByRecovery } from "../../kernel/storage/file/advice.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { holderOf } from "../../kernel/storage/file/lock.ts";
import { runAsync } from "../../kernel/storage/steps.ts";
import type { Arguments } from "../arguments.ts";
import type { Command } from "../command.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { type PieceVisitor, type Verification, verify } from "../offline/verification.ts";
import { JsonList } from "../output/json-list.ts";
import { dumpLines, dumpObjects } from "../output/log-dump.ts";
import { blockLine, blockObject, verificationLines } from "../output/log-report.ts";
import type { Terminal } from "../output/terminal.ts";

export const log: Command = {
  name: "log",
  summary: "Check a data directory for corruption, or print its records",
  positionals: ["verify|dump", "DIR"],
  options: {
    blocks: { type: "boolean", help: "verify: also print a line for each block" },
    json: { type: "boolean", help: "verify: print one JSON object; dump: one per record, with bodies in base64" },
  },
  details: [
    "verify runs the checks that a node runs when it starts. The verdicts and their exit codes are:",
    "  sound    0  the data is intact",
    "  torn     0  the last write is incomplete and was never acknowledged; a node would discard it",
    "  damaged  6  durable data is corrupt or missing; a node would quarantine it and fetch a fresh copy",
    "  aside    6  the data was quarantined, and the node has not received a fresh copy yet",
    "  empty    5  the directory has no data",
    "dump prints every readable record, including those after a corrupt block, with the same exit codes.",
    "Neither action changes or locks the directory. Stop the node first, because its files change while it runs.",
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [action, directory = ""] = args.positionals;
  if (action === "dump" && args.has("blocks")) throw new UsageError("--blocks applies only to log verify");
  const path = await dataDirectory(directory);
  const holder = await holderOf(path);
  if (holder !== undefined) {
    const { yellow } = terminal.messageStyle;
    terminal.message(
      yellow(
        `viewstamp: ${holder} is using ${path} (or the directory it was copied from), so files may change while they are read`,
      ),
    );
  }
  const attempts = holder === undefined ? 1 : LIVE_ATTEMPTS;
  if (action === "dump") return codeOf(await dump(path, args, terminal));
  // The exit code must be the verdict even if the reader goes away, as with `| head`.
  return codeOf(await report(path, attempts, args, { ...terminal, data: terminal.finding }));
}

/** A running node creates and deletes files while they are read, so a single failed check proves nothing. */
const LIVE_ATTEMPTS = 5;

async function report(path: string, attempts: number, args: Arguments, terminal: Terminal): Promise<Verification> {
  if (args.has("blocks") && args.has("json")) return await reportBlocks(path, terminal);
  const visit: PieceVisitor = (file, piece) => {
    if (args.has("blocks")) terminal.data(blockLine(file, piece));
  };
  const verification = await retried(args.has("blocks") ? 1 : attempts, () => verified(path, visit));
  if (args.has("json")) terminal.data(JSON.stringify({ directory: path, ...verification }));
  else for (const line of verificationLines(path, verification, terminal.dataStyle)) terminal.data(line);
  return verification;
}

async function reportBlocks(path: string, terminal: Terminal): Promise<Verification> {
  const blocks = new JsonList(terminal, { directory: path }, "blocks");
  try {
    const verification = await verified(path, (file, piece) => blocks.add(blockObject(file, piece)));
    blocks.end(verification);
    return verification;
  } catch (error) {
    blocks.fail(error);
    throw error;
  }
}

async function dump(path: string, args: Arguments, terminal: Terminal): Promise<Verification> {
  const isJson = args.has("json");
  const verification = await verified(path, (file, piece) => {
    if (isJson) for (const one of dumpObjects(file, piece)) terminal.data(JSON.stringify(one));
    else for (const line of dumpLines(file, piece)) terminal.data(line);
  });
  const { verdict, reason } = verification;
  if (verdict !== "sound") terminal.message(`viewstamp: ${verdict}: ${reason}`);
  return verification;
}

/** Repeats the check, up to `attempts` times in all, while it fails or finds corruption. */
async function retried(attempts: number, check: () => Promise<Verification>): Promise<Verification> {
  for (let left = attempts; left > 1; left--) {
    const found = await check().catch(() => undefined);
    if (found !== undefined && found.verdict !== "damaged") return found;
  }
  return await check();
}

export function verified(directory: string, visit: PieceVisitor): Promise<Verification> {
  return runAsync(verify(fileDisk(directory), visit)).catch((error: unknown) => {
    throw asStorageError(error, directory);
  });
}

/**
 * Returns the absolute path of a data directory.
 * @throws {UsageError} if the directory is missing, or an interrupted recovery has left the data elsewhere
 */
export async function dataDirectory(directory: string): Promise<string> {
  const left = leftByRecovery(resolve(directory));
  if (left !== undefined) throw new UsageError(left);
  return await existingDirectory(directory);
}

/**
 * Returns the absolute path.
 * @throws {UsageError}
 */
export async function existingDirectory(directory: string, note = ""): Promise<string> {
  const refused = (cause: NodeJS.ErrnoException): never => {
    if (cause.code === "ENOENT" || cause.code === "ENOTDIR")
      throw new UsageError(`there is no directory ${directory}${note}`);
    const why = `cannot read ${directory}${note}; run this command as the node's user`;
    throw new ViewstampError("StorageFailed", why, { cause });
  };
  const found = await stat(directory).catch(refused);
  if (!found.isDirectory()) throw new UsageError(`${directory} is not a directory${note}`);
  await readdir(directory).catch(refused);
  return resolve(directory);
}

function codeOf({ verdict }: Verification): number {
  if (verdict === "empty") return exitCode.notFound;
  return verdict === "damaged" || verdict === "aside" ? exitCode.corrupt : exitCode.ok;
}
