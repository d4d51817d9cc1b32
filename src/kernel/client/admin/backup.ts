/**
 * Downloads the whole state of a cluster from its primary. The state includes every write acknowledged before the
 * download.
 * @module
 */

import type { Declined, NodeStatus } from "../../protocol/client-messages.ts";
import type { Environment } from "../../protocol/environment.ts";
import { hasCode, ViewstampError } from "../../protocol/errors.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { KERNEL_MACHINE, sameVersions } from "../../protocol/machine-versions.ts";
import { MAX_TIMEOUT_MS } from "../../protocol/option-checks.ts";
import type { Transport } from "../../protocol/transport.ts";
import { type ClusterId, sameViewstamp, type Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import { sleep, unlessAborted } from "../aborts.ts";
import { credentialOnce } from "../connection/credential.ts";
import { FINAL_REFUSALS } from "../errors.ts";
import type { ClientCredential, ClusterAddresses } from "../options.ts";
import { isTransient } from "../retry.ts";
import { clusterStatus, type StatusAnswer } from "./admin.ts";
import { newestStatus, ownStatuses } from "./newest-status.ts";
import { type AnswerOf, isDeclined, type NodeRequest, NodeRequester } from "./node-requester.ts";

export interface DownloadOptions {
  readonly cluster: ClusterAddresses;
  readonly environment: Environment;
  readonly transport: Transport;
  readonly credential?: ClientCredential | undefined;
  /** The time limit for the first chunk, and between chunks. */
  readonly timeoutMs: number;
  /** Receives the chunks in order. The next chunk is requested once the promise has resolved. */
  readonly take: (chunk: Uint8Array) => Promise<void>;
  /** Rejects the download with the signal's reason. A call of `take` may still be running then. */
  readonly signal?: AbortSignal;
}

export interface DownloadedState {
  readonly at: Viewstamp;
  readonly chunks: number;
  readonly clusterId: ClusterId;
  /** The machine versions that the state belongs to. */
  readonly machines: readonly MachineVersion[];
  /** Whether the cluster refuses callers without a credential. */
  readonly isSecured: boolean;
}

/**
 * Resolves once `take` has received the whole state. Until the first chunk arrives, it follows the primary through view
 * changes. After a rejection, the caller must discard the chunks.
 * @throws {ViewstampError} `NoQuorum` if no node answers or no primary takes requests, `Timeout`, or the primary's
 * refusal
 */
export async function downloadState(options: DownloadOptions): Promise<DownloadedState> {
  const { cluster, environment, transport, timeoutMs, signal } = options;
  const end = environment.now() + timeoutMs;
  let isBegun = false;
  const take = (chunk: Uint8Array): Promise<void> => {
    isBegun = true;
    return options.take(chunk);
  };
  let before: unknown;
  const credential = await unlessAborted(credentialOnce(options.credential, environment, timeoutMs), signal);
  for (let failures = 0; ;) {
    const statusMs = backoffMs(STATUS_MS, failures, { maxMs: MAX_TIMEOUT_MS });
    const left = Math.max(1, Math.ceil(end - environment.now()));
    const asked = clusterStatus(cluster, environment, transport, Math.min(left, statusMs), credential);
    const answers = await unlessAborted(asked, signal);
    try {
      return await downloadFromPrimary(answers, { ...options, credential, take });
    } catch (error) {
      // Nodes that timed out may only be far away, so they get another round with more time.
      const isSilent = answers.every(({ error }) => error !== undefined && error.code !== "Timeout");
      // `Timeout` means that the caller's `timeoutMs` has passed, so it is not retried.
      if (isBegun || !isTransient(error, { Timeout: false })) throw error;
      // The deadline shortened the last round, so the error of the previous round is more informative.
      if (isSilent || environment.now() + RETRY_MS > end) throw left < statusMs ? (before ?? error) : error;
      before = error;
      // A node that answered `Busy` was fast enough, so its time limit does not grow.
      if (hasCode(error, "NoQuorum")) failures++;
    }
    await unlessAborted(sleep(environment, RETRY_MS, signal), signal);
  }
}

/** The options, with a credential function replaced by its result. */
type Resolved = DownloadOptions & { readonly credential: string | undefined };

async function downloadFromPrimary(answers: readonly StatusAnswer[], options: Resolved): Promise<DownloadedState> {
  const view = newestStatus(ownStatuses(answers));
  const primary = view?.members.find(({ id }) => id === view.primary);
  if (view === undefined || primary === undefined) throw noPrimary(answers);
  // Prefer the address at which the primary answered. Otherwise relay through the node with the newest view.
  const answered = answers.find(
    ({ status }) => status?.id === primary.id && status.incarnation === primary.incarnation,
  );
  const relay = answers.find(({ status }) => status === view);
  const node = new NodeRequester(answered?.url ?? relay?.url ?? primary.url, { ...options, relay: true });
  try {
    return { ...(await unlessAborted(downloadOver(node, options), options.signal)), clusterId: view.clusterId };
  } finally {
    node.close();
  }
}

function noPrimary(answers: readonly StatusAnswer[]): ViewstampError {
  const unauthorized = answers.find(({ error }) => error?.code === "Unauthorized")?.error;
  if (unauthorized !== undefined) return unauthorized;
  const silent = answers.filter(({ status }) => status === undefined);
  const why = silent.map(({ error }) => error?.message).join(", ");
  const also = why === "" ? "" : `; unreachable: ${why}`;
  const areAllSilent = silent.length === answers.length;
  const message = areAllSilent ? `no node answers: ${why}` : `no node that answers knows a primary${also}`;
  return new ViewstampError("NoQuorum", message, { data: { missing: silent.map(({ url }) => url) } });
}

type Taken = Omit<DownloadedState, "clusterId">;

/** The first time limit for a status, so that one hung node does not delay the backup for long. */
const STATUS_MS = 2000;

/** The wait before asking a busy primary, or a cluster without one, again. */
const RETRY_MS = 100;

/** After this many refusals, all nodes are asked again which one is the primary. */
const MAX_REFUSALS = 5;

/**
 * Downloads the state over one connection, so the download fails if that connection ends. The primary reports its
 * machine versions before and after. Versions only rise, so equal reports mean that no upgrade came between.
 */
async function downloadOver(
  node: NodeRequester,
  { environment, timeoutMs, take, signal }: DownloadOptions,
): Promise<Taken> {
  let chunks = 0;
  let refusals = 0;
  let lastRefusal = "";
  let deadline = environment.now() + timeoutMs;

  const ask = async <Type extends "status" | "copied">(request: NodeRequest, type: Type): Promise<AnswerOf<Type>> => {
    for (;;) {
      const leftMs = Math.max(0, Math.min(timeoutMs, deadline - environment.now()));
      const answer = await node.exchange(request, type, leftMs).catch((error: ViewstampError) => {
        if (error.code !== "Timeout") throw error;
        throw new ViewstampError("Timeout", `${node.url} gave no chunk within ${timeoutMs} ms${lastRefusal}`);
      });
      if (!isDeclined(answer)) return answer;
      const { code, text } = answer as Declined;
      const final = FINAL_REFUSALS[code];
      if (final !== undefined) throw new ViewstampError(final, `${node.url} refused the backup: ${text}`);
      // A primary that stays busy may have been replaced without knowing it.
      if (chunks > 0 || code === "INVALID" || code === "NOTPRIMARY" || ++refusals > MAX_REFUSALS)
        throw new ViewstampError(code === "INVALID" ? "InvalidInput" : "Busy", `${node.url}: ${text}`);
      lastRefusal = `: it answers ${code} (${text})`;
      await sleep(environment, Math.min(RETRY_MS, leftMs), signal);
    }
  };
  const askStatus = async (): Promise<NodeStatus> => (await ask({ type: "askStatus" }, "status")).status;

  const status = await askStatus();
  const machines = versionsIn(status);
  // Only a node with a secret reports `anonymous`.
  const isSecured = status.anonymous !== undefined && status.allowsAnonymous !== true;
  for (let first: Viewstamp | undefined; ; chunks++) {
    const { at, index, isEnd, body } = await ask({ type: "copy", next: chunks }, "copied");
    first ??= at;
    if (index !== chunks || !sameViewstamp(first, at))
      throw new ViewstampError("BadMessage", `${node.url} sent a chunk of the backup out of order`);
    if (isEnd) {
      if (sameVersions(versionsIn(await askStatus()), machines)) return { at, chunks, machines, isSecured };
      throw new ViewstampError("Busy", `${node.url}: the machines were upgraded during the backup; try again`);
    }
    await take(body);
    deadline = environment.now() + timeoutMs;
  }
}

/** The versions with which a restored cluster starts. A kernel-only node needs its system machine among them. */
function versionsIn({ machines, kernelLevel }: NodeStatus): MachineVersion[] {
  const versions = machines.map(({ name, version }) => ({ name, version }));
  return kernelLevel === undefined ? versions : [...versions, { name: KERNEL_MACHINE, version: kernelLevel }];
}
