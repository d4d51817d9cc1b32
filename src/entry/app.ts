/**
 * `open` for a process that is only a client. It has none of a node's code, so it suits bundles and browsers.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp/app";
 *
 * await using app = await open({ cluster: "ws://a:7001,ws://b:7001,ws://c:7001" });
 * await app.locks.request("invoice/42", () => app.kv.put({ key: "invoice/42", value: "paid" }));
 * ```
 * @module
 */
import { webSocketDialer } from "../../transports/websocket/dialer.ts";
import { APP_OPTION_NAMES, type AppOptions, makeApp } from "../hosting/setup/app-client.ts";
import { environmentSource, originsBehind, withEnvironment } from "../hosting/setup/app-environment.ts";
import { withVariablesNamed } from "../hosting/setup/blame.ts";
import { readTls } from "../hosting/setup/setting-source.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import { invalidOption, refuseUnknown } from "../kernel/protocol/option-checks.ts";
import type { App } from "../services/app/app.ts";
import type { UntypedQueues } from "../services/jobs/client/types.ts";

/**
 * Opens a client of a cluster. It resolves without waiting for a node, and its calls wait as in any outage. The handle
 * keeps the process alive until it is closed.
 *
 * @example
 * ```ts
 * const app = await open<{ mail: { to: string } }>(); // from VIEWSTAMP_CLUSTER
 * await app.jobs.add("mail", { to: "ada@example.com" });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function open<
  Queues extends object = UntypedQueues,
  Returns extends object = Record<never, never>,
  const Machines extends readonly AnyMachine[] = readonly [],
>(options: AppOptions<Machines> = {}): Promise<App<Queues, Returns, Machines>> {
  if ("data" in Object(options))
    throw invalidOption("data", '"viewstamp/app" cannot run a node; to use data, import open from "viewstamp"');
  for (const name of ["exitOnStop", "replace"])
    if (name in Object(options)) throw invalidOption(name, `${name} needs a process, and the open of "viewstamp"`);
  refuseUnknown(options, APP_OPTION_NAMES, "open");
  const source = environmentSource();
  const tls = options.transport === undefined ? readTls(source) : undefined;
  const completed = { ...withEnvironment(options, source), ...(tls && { transport: webSocketDialer({ tls }) }) };
  try {
    return makeApp(completed) as unknown as App<Queues, Returns, Machines>;
  } catch (error) {
    throw withVariablesNamed(error, originsBehind(options, completed));
  }
}

export type { AppOptions } from "../hosting/setup/app-client.ts";
export { type ErrorCode, MachineError, ViewstampError } from "../kernel/protocol/errors.ts";
export type { App, CloseOptions } from "../services/app/app.ts";
export type { Commit, Committed } from "../services/jobs/client/commit-types.ts";
