/**
 * `open`: locks, keys and jobs in one handle, with or without a node in this process.
 * @module
 */

import type { AppNode, OpenOptions } from "../hosting/setup/open-options.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import { rethrowTyped } from "../kernel/protocol/permission-errors.ts";
import type { App } from "../services/app/app.ts";
import type { UntypedQueues } from "../services/jobs/client/types.ts";

/** Loaded on demand, as a browser lacks its modules. Waiting calls share it, or Bun may resume them out of order. */
let host: Promise<typeof import("../hosting/host/open-host.ts")> | undefined;

/**
 * Opens a handle for locks, keys, jobs and your own machines.
 *
 * - With `data`, this process runs a single node on that directory. Add `shared` if other processes use it too.
 * - With `cluster`, this process is a client of those nodes.
 * - With both, it runs a node if its id is in `cluster`, and is a client otherwise.
 *
 * The call does not wait for other nodes. The handle keeps the process alive until it is closed.
 *
 * @example
 * ```ts
 * await using app = await open({ data: "./data" });
 * await app.locks.request("invoice/42", () => app.kv.put({ key: "invoice/42", value: "paid" }));
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`, `DataInUse`, `AddressInUse`, `StorageFailed`, `WrongMachine`, `Diverged`
 */
export async function open<
  Queues extends object = UntypedQueues,
  Returns extends object = Record<never, never>,
  const Machines extends readonly AnyMachine[] = readonly [],
>(
  options: OpenOptions<Machines> = {},
): Promise<App<Queues, Returns, Machines> & { readonly node: AppNode | undefined }> {
  const { loadAndOpen } = await (host ??= import("../hosting/host/open-host.ts")).finally(() => (host = undefined));
  return (await loadAndOpen(options).catch(rethrowTyped)) as never;
}
