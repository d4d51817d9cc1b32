/**
 * `viewstamp primary`: makes another member the primary.
 * @module
 */
import { movePrimary } from "../../kernel/client/admin/admin.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, checkedId, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import type { Terminal } from "../output/terminal.ts";

export const primary: Command = {
  name: "primary",
  summary: "Make another member the primary, without a restart",
  positionals: ["move", "[ID]"],
  options: clientOptions({ "timeout-ms": timeoutOption, json: jsonOption }),
  details: ["Actions:", "  move [ID]  hand over to the member ID, or to the backup that is least behind"],
  run: move,
};

async function move(args: Arguments, terminal: Terminal): Promise<number> {
  const [, id] = args.positionals;
  if (id !== undefined) checkedId(id, "ID");
  const moved = await movePrimary({
    ...accessOf(args),
    environment: systemEnvironment,
    id,
    timeoutMs: timeoutOf(args),
  });
  terminal.data(args.has("json") ? JSON.stringify(moved) : `view ${moved.vid}: primary ${moved.primary}`);
  return exitCode.ok;
}
