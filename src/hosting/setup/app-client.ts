/**
 * Builds the handle of `open` from a client's options.
 * @module
 */

import { webSocketDialer } from "../../../transports/websocket/dialer.ts";
import { appCredentials } from "../../kernel/auth/app-credential.ts";
import { parseSecrets } from "../../kernel/auth/secrets.ts";
import { CREDENTIAL_SEPARATOR } from "../../kernel/client/connection/credential.ts";
import type { SessionChange } from "../../kernel/client/contract.ts";
import { startCore } from "../../kernel/client/core.ts";
import { DEFAULT_GRACE_MS } from "../../kernel/client/last-writes.ts";
import { type ClientTuning, type ClusterAddresses, TUNING_NAMES } from "../../kernel/client/options.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { ViewstampError } from "../../kernel/protocol/errors.ts";
import { invalidOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import type { Transport } from "../../kernel/protocol/transport.ts";
import { systemEnvironment, warn } from "../../kernel/time/environment.ts";
import { type App, type AppHooks, appOn, calledMachines, type OwnNode, reservedSlots } from "../../services/app/app.ts";
import { CLIENT_SERVICES } from "../../services/app/services.ts";
import { type LockClientOptions, readClientOptions } from "../../services/locks/client/options.ts";
import { processName } from "./process-name.ts";

/** The options of `open` that a client takes. Times are milliseconds. */
export interface AppOptions<Machines extends readonly AnyMachine[] = readonly AnyMachine[]>
  extends Omit<ClientTuning, "lazy">,
    LockClientOptions {
  /** The addresses of the nodes. Default: `VIEWSTAMP_CLUSTER`. */
  readonly cluster?: ClusterAddresses | undefined;
  /** Your own machines. Each gets a typed client in `app.machines`. */
  readonly machines?: Machines | undefined;
  /**
   * The cluster's secret. Without a `credential`, the application signs its own, with every right. Never ship it to a
   * browser. Default: `VIEWSTAMP_SECRET` or `VIEWSTAMP_SECRET_FILE`.
   */
  readonly secret?: string | readonly string[] | undefined;
  /** The network transport. Default: WebSockets, with the files that `VIEWSTAMP_TLS_CA`, `_CERT` and `_KEY` name. */
  readonly transport?: Transport | undefined;
}

export const APP_OPTION_NAMES: readonly string[] = [
  ...["cluster", "machines", "secret", "transport", "owner", "cache"],
  ...TUNING_NAMES.filter((name) => name !== "lazy"),
];

/** What ties a handle to the node of its directory. */
export interface DirectoryNode extends OwnNode {
  /** The handle uses no other cluster. */
  readonly clusterId?: string | undefined;
  /** Resolves to an error if the only node stops for good. */
  readonly fatalError?: Promise<ViewstampError | undefined> | undefined;
  readonly onSession?: ((change: SessionChange) => void) | undefined;
  /** Whether a connection may take one of the slots that a full node keeps for operators. */
  readonly mayUseOperatorSlot: () => boolean;
}

/**
 * Returns at once; calls wait for the cluster. It reads no environment variable.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function makeApp(options: AppOptions, node?: DirectoryNode, hooks?: AppHooks): App {
  refuseUnknown(options, APP_OPTION_NAMES, "open");
  const { cluster, machines = [], secret, transport = webSocketDialer(), owner = "", cache = {}, ...tuning } = options;
  if (cluster === undefined)
    throw invalidOption(
      "cluster",
      'pass the addresses of the nodes as { cluster: "ws://host:7001" }, or set VIEWSTAMP_CLUSTER',
    );
  readClientOptions({ owner, cache });
  const secrets = secret === undefined ? undefined : parseSecrets(secret);
  const sign =
    secrets && (async () => (await appCredentials(secrets, systemEnvironment.wallNow())).join(CREDENTIAL_SEPARATOR));
  const called = calledMachines(machines);
  const client = {
    ...tuning,
    credential: tuning.credential ?? sign,
    cluster,
    transport,
    environment: systemEnvironment,
    machines: called,
    services: CLIENT_SERVICES,
    requiredMachines: () => ({ namesSystem: node?.mayUseOperatorSlot() !== true }),
    clusterId: node?.clusterId || undefined,
    reservedSlots,
    warn,
  };
  const core = startCore(client, node?.fatalError);
  if (node?.onSession !== undefined) core.onSession(node.onSession);
  const jobOptions = { ...options, host: processName() };
  return appOn(core, {
    ...hooks,
    machines,
    lockOptions: { owner, cache },
    jobOptions,
    node,
    defaultGraceMs: DEFAULT_GRACE_MS,
  });
}
