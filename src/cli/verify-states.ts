/**
 * `status --verify`: collects a digest of each node's state at one log index. The index is that of the entry which ends
 * a session opened for the purpose.
 * @module
 */

import type { ClusterReport } from "../client/admin/cluster-report.ts";
import { credentialOnce } from "../client/connection/credential.ts";
import { Link, type LinkEnd, type LinkOwner } from "../client/connection/link.ts";
import { FINAL_REFUSALS } from "../client/errors.ts";
import { MAX_TIMEOUT_MS } from "../client/options.ts";
import { systemEnvironment } from "../entry/environment.ts";
import type { AskDigest, AskStatus, End, Open, ServerMessage } from "../protocol/client-messages.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Transport } from "../protocol/transport.ts";
import type { Viewstamp } from "../protocol/view.ts";
import type { ClusterAccess } from "./connection.ts";
import { type NodeDigest, type Verification, verificationOf } from "./output/verification.ts";

const SESSION_TTL_MS = 10_000;
/** A node that takes longer to confirm the request is not waited for, or the session would expire meanwhile. */
const CONFIRM_MS = 2_000;

/** @throws {ViewstampError} if the cluster is not serving or refuses the comparison */
export async function verifyStates(
  { serving, primary, nodes, barred }: ClusterReport,
  { transport, credential: given }: ClusterAccess,
  timeoutMs: number,
): Promise<Verification> {
  const leader = nodes.find(({ status }) => status?.id === primary);
  if (!serving || leader === undefined)
    throw new ViewstampError("NoQuorum", "states cannot be compared, because the cluster is not serving");
  const credential = await credentialOnce(given, systemEnvironment, timeoutMs);
  const peers = nodes
    .filter(
      ({ id }, at) => id === undefined || (!barred.includes(id) && nodes.findIndex((one) => one.id === id) === at),
    )
    .map(({ id, url }) => ({ id: id ?? url, line: new Line(url, transport, credential) }));
  const control = new Line(leader.url, transport, credential);
  try {
    const { session } = await control.ask({ type: "open", ttlMs: SESSION_TTL_MS }, "opened", timeoutMs);
    const digests = peers.map(({ id, line }) => digestOf(id, line, session, timeoutMs));
    // A node handles a connection's messages in order, so its status shows that it has the request.
    await Promise.allSettled(peers.map(({ line }) => line.ask({ type: "askStatus" }, "status", CONFIRM_MS)));
    await control.ask({ type: "end", session }, "ended", timeoutMs);
    const answers = await Promise.all(digests);
    const own = answers.find(({ id }) => id === primary);
    if (own?.error !== undefined) throw own.error;
    return verificationOf(answers, primary);
  } finally {
    for (const line of [control, ...peers.map(({ line }) => line)]) line.close();
  }
}

async function digestOf(
  id: string,
  line: Line,
  endOf: Viewstamp,
  timeoutMs: number,
): Promise<NodeDigest & { readonly error?: ViewstampError }> {
  try {
    return { id, digest: await line.ask({ type: "askDigest", endOf }, "digest", timeoutMs), reason: "" };
  } catch (error) {
    if (!(error instanceof ViewstampError)) throw error;
    return { id, digest: undefined, reason: error.message, error };
  }
}

type Question = Omit<Open, "xid"> | Omit<End, "xid"> | Omit<AskStatus, "xid"> | Omit<AskDigest, "xid">;

/** Questions and answers over one connection to one node. */
class Line implements LinkOwner {
  readonly #link: Link;
  readonly #waiting: Map<number, (answer: ServerMessage | ViewstampError) => void> = new Map();
  /** What was asked before the welcome. */
  #unsent: (() => void)[] = [];
  #failure: ViewstampError | undefined;
  #lastXid = 0;

  constructor(url: string, transport: Transport, credential: string | undefined) {
    const limits = { helloMs: MAX_TIMEOUT_MS, silenceMs: MAX_TIMEOUT_MS };
    this.#link = new Link(transport, systemEnvironment, { url, greeting: { credential }, ...limits }, this);
  }

  ask<T extends ServerMessage["type"]>(
    question: Question,
    type: T,
    timeoutMs: number,
  ): Promise<Extract<ServerMessage, { type: T }>> {
    const { url } = this.#link;
    const xid = ++this.#lastXid;
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      const settle = (answer: ServerMessage | ViewstampError): void => {
        timer.cancel();
        this.#waiting.delete(xid);
        if (answer instanceof ViewstampError) reject(answer);
        else if (answer.type === type) resolve(answer as Extract<ServerMessage, { type: T }>);
        else reject(refusalOf(url, answer));
      };
      const late = `${url} gave no answer within ${timeoutMs} ms`;
      const timer = systemEnvironment.setTimer(timeoutMs, () => settle(new ViewstampError("Timeout", late)));
      this.#waiting.set(xid, settle);
      const send = (): void => {
        if (question.type !== "askDigest" || this.#link.speaks(2)) this.#link.send({ ...question, xid });
        else
          settle(new ViewstampError("WrongProtocol", `${url} runs a release that cannot compare states; upgrade it`));
      };
      if (this.#link.welcome === undefined) this.#unsent.push(send);
      else send();
    });
  }

  close(): void {
    this.#link.drop("done");
    this.#fail(new ViewstampError("Closed", "the comparison has ended"));
  }

  welcomed(link: Link): void {
    link.settled();
    for (const send of this.#unsent.splice(0)) send();
  }

  received(_link: Link, message: ServerMessage): void {
    if ("xid" in message) this.#waiting.get(message.xid)?.(message);
  }

  frameDone(): void {}

  ended({ url }: Link, { reason, rejection }: LinkEnd): void {
    this.#fail(rejection ?? new ViewstampError("NoQuorum", `${url}: ${reason}`));
  }

  isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  #fail(error: ViewstampError): void {
    this.#failure ??= error;
    for (const settle of [...this.#waiting.values()]) settle(error);
  }
}

function refusalOf(url: string, answer: ServerMessage): ViewstampError {
  if (answer.type !== "declined") return new ViewstampError("BadMessage", `${url} answered with "${answer.type}"`);
  const code = answer.code === "INVALID" ? "ChangeRefused" : (FINAL_REFUSALS[answer.code] ?? "Busy");
  return new ViewstampError(code, `${url} declined: ${answer.text}`);
}
