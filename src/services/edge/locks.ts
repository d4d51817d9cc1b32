/**
 * Lock requests over HTTP, up to the moment when the callback may run.
 * @module
 */
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { checkOption, invalidOption } from "../../kernel/protocol/option-checks.ts";
import { STEAL_TIMEOUT_MS } from "../locks/machine/steal-timeout.ts";
import { checkOptions } from "./checks.ts";
import { newKey } from "./cohort.ts";
import { forCaller } from "./credential.ts";
import { hold, type Lease, sendLease, trustedMs } from "./lease.ts";
import { enterLocalQueue } from "./local-queue.ts";
import { type Answer, type Call, type Settings, send } from "./send.ts";
import { startStopwatch } from "./stopwatch.ts";
import type { EdgeLock, EdgeLockOptions } from "./types.ts";

export type LockCallback = (lock: EdgeLock | null) => unknown;

const OPTIONS = ["mode", "ifAvailable", "steal", "signal", "timeoutMs", "ttlMs", "owner"];
const MAX_WAIT_MS = 86_400_000;
/** A node refuses a longer request head. Some runtimes just close the connection, which would look like an outage. */
const MAX_PATH_LENGTH = 16 * 1024;
const DEFAULT_TTL_MS = 10_000;

export async function requestLock(
  shared: Settings,
  name: string,
  options: EdgeLockOptions,
  callback: LockCallback,
): Promise<unknown> {
  // A URL cannot carry half of a surrogate pair.
  checkOption(typeof name === "string" && !/\p{Cs}/u.test(name), "name", "a well-formed string", name);
  const path = `locks/?name=${encodeURIComponent(name)}`;
  if (path.length > MAX_PATH_LENGTH)
    throw invalidOption("name", `the lock name must have at most ${MAX_PATH_LENGTH} characters in a URL`);
  checkOption(typeof callback === "function", "callback", "a function", callback);
  checkOptions(options, OPTIONS, "a lock request", MAX_WAIT_MS);
  const { mode = "exclusive", ifAvailable, steal, signal, owner } = options;
  const { timeoutMs = shared.timeoutMs, ttlMs = DEFAULT_TTL_MS } = options;
  checkOption(!(steal && ifAvailable), "steal", "false with ifAvailable", "true");
  signal?.throwIfAborted();

  const settings = forCaller(shared);
  const what = `the lock ${JSON.stringify(name.slice(0, 80))}`;
  const elapsed = startStopwatch(settings.environment);
  const waitMs = (): number => (ifAvailable ? 0 : Math.max(1, Math.floor(timeoutMs - elapsed())));
  // The node ends the wait. The client allows time for that answer, which distinguishes a busy lock from a failed
  // cluster. A node lets a steal wait for a silent caching client, however short its wait.
  const limitMs = (): number => Math.max(timeoutMs, steal ? STEAL_TIMEOUT_MS : 0) + settings.silenceMs - elapsed();
  const ask = (wait: () => number, call: Pick<Call, "key" | "isRepeat" | "timeoutMs" | "signal">): Promise<Answer> => {
    const body = (): string => JSON.stringify({ ttlMs, waitMs: wait(), mode, owner, steal });
    return send(settings, { what, method: "POST", path, body, ...call });
  };
  const leaseOf = ({ value }: Answer): Lease => {
    const { lease: id, token } = value as { readonly lease: string; readonly token: string };
    return { what, name, mode, id, token: BigInt(token), ttlMs };
  };
  const release = (grant: Answer): Promise<Answer> => sendLease(settings, "DELETE", leaseOf(grant), grant.node);
  /**
   * Repeats an abandoned request without a wait. That removes it from the queue even if a proxy hides the
   * disconnection, and finds a grant whose answer was lost. If this fails too, the grant ends with its TTL.
   */
  const withdraw = async (key: string): Promise<void> => {
    const answer = await ask(() => 0, { key, isRepeat: true, timeoutMs: 3 * settings.silenceMs });
    if (answer.refusal === undefined) await release(answer);
  };

  do {
    const leaveLocalQueue =
      ifAvailable || steal ? undefined : await enterLocalQueue(settings, name, timeoutMs - elapsed(), signal);
    // A request that was never sent has nothing to withdraw. A steal is not repeated: if the first one was lost, the
    // repeat would take the lock from its holder.
    const canWithdraw = !steal && !signal?.aborted;
    const key = newKey(settings.environment);
    let granted: Answer | undefined;
    try {
      let answer = await ask(waitMs, { key, timeoutMs: limitMs(), signal }).finally(leaveLocalQueue);
      if (answer.refusal !== undefined) {
        if (ifAvailable) return Promise.resolve(null).then(callback);
        break;
      }
      granted = answer;
      const lease = leaseOf(answer);
      // A retry may get a stored answer of any age, and a wait uses up the time for which the grant can be trusted.
      let isStale =
        answer.wasRetried || answer.headers.get("viewstamp-waited") !== null || answer.sinceSent() > ttlMs / 10;
      while (isStale) {
        answer = await sendLease(settings, "PUT", lease, answer.node, signal, limitMs());
        isStale = answer.refusal === undefined && trustedMs(lease, answer) < ttlMs / 4;
      }
      // Not awaited here: errors of the callback are not errors of the request.
      if (answer.refusal === undefined) return hold(settings, lease, answer, callback);
    } catch (error) {
      const { code, message } = Object(error);
      const isAborted = signal?.aborted === true;
      // An answer that has arrived gets acknowledged, so its key must not be sent again.
      if (granted !== undefined) release(granted).catch(() => {});
      else if ((isAborted || code === "Timeout") && canWithdraw) withdraw(key).catch(() => {});
      throw code === "InvalidInput" && !isAborted ? new ViewstampError("InvalidOptions", message) : error;
    }
  } while (elapsed() < timeoutMs);
  throw new ViewstampError("Timeout", `${what} was not granted within ${timeoutMs} ms`);
}
