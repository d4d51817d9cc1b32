/**
 * The commands of the program, in the order of the help.
 * @module
 */
import type { Command } from "./command.ts";
import { dev } from "./commands/dev.ts";
import { elect } from "./commands/elect.ts";
import { get, put } from "./commands/kv.ts";
import { lock } from "./commands/lock.ts";
import { locks } from "./commands/locks.ts";
import { log } from "./commands/log.ts";
import { members } from "./commands/members.ts";
import { recover } from "./commands/recover.ts";
import { serve } from "./commands/serve.ts";
import { snapshot } from "./commands/snapshot.ts";
import { status } from "./commands/status.ts";
import { steal } from "./commands/steal.ts";

export const commands: readonly Command[] = [
  dev,
  serve,
  status,
  members,
  put,
  get,
  locks,
  lock,
  elect,
  steal,
  snapshot,
  log,
  recover,
];
