/**
 * Sends requests to one particular node and awaits their answers, for operators' tools. Unlike an ordinary client, it
 * neither follows the primary nor retries: if the connection ends, every request fails.
 * @module
 */

import type { ClientMessage, Declined, ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { MAX_TIMEOUT_MS } from "../../protocol/option-checks.ts";
import type { Transport } from "../../protocol/transport.ts";
import { ClientLink, type LinkEnd, type LinkOwner } from "../connection/link.ts";
import { FINAL_REFUSALS } from "../errors.ts";

export interface NodeAccess {
  readonly environment: Environment;
  readonly transport: Transport;
  readonly credential: string | undefined;
  /** Asks a node that is not the primary to relay the connection to the primary. */
  readonly relay?: boolean;
}

type WithoutXid<Message> = Message extends { readonly xid: number } ? Omit<Message, "xid"> : never;

export type NodeRequest = WithoutXid<ClientMessage>;

export type AnswerOf<Type extends ServerMessage["type"]> = Extract<ServerMessage, { type: Type }>;

export function isDeclined(answer: ServerMessage): answer is Declined {
  return answer.type === "declined";
}

export class NodeRequester implements LinkOwner {
  readonly url: string;
  readonly #environment: Environment;
  readonly #link: ClientLink;
  readonly #waiting: Map<number, (answer: ServerMessage | ViewstampError) => void> = new Map();
  /** The requests that wait for the handshake. */
  readonly #unsent: (() => void)[] = [];
  #failure: ViewstampError | undefined;
  #lastXid = 0;
  /** A node that missed a deadline may be hung, so `close` does not wait for it. */
  #hasTimedOut = false;

  constructor(url: string, { environment, transport, credential, relay = false }: NodeAccess) {
    this.url = url;
    this.#environment = environment;
    // Each request has its own deadline, so the link needs none.
    const limits = { helloMs: MAX_TIMEOUT_MS, silenceMs: MAX_TIMEOUT_MS };
    this.#link = new ClientLink(transport, environment, { url, greeting: { credential, relay }, ...limits }, this);
  }

  /** Resolves with the answer, which must have the given type. Rejects if the node declines. */
  async ask<Type extends ServerMessage["type"]>(
    request: NodeRequest,
    type: Type,
    timeoutMs: number,
  ): Promise<AnswerOf<Type>> {
    const answer = await this.exchange(request, type, timeoutMs);
    if (!isDeclined(answer)) return answer;
    const code = answer.code === "INVALID" ? "ChangeRefused" : (FINAL_REFUSALS[answer.code] ?? "Busy");
    throw new ViewstampError(code, `${this.url} declined: ${answer.text}`);
  }

  /**
   * Like `ask`, but resolves with the refusal if the node declines. A DNS look-up does not count towards `timeoutMs`.
   */
  exchange<Type extends ServerMessage["type"]>(
    request: NodeRequest,
    type: Type,
    timeoutMs: number,
  ): Promise<AnswerOf<Type> | Declined> {
    const xid = ++this.#lastXid;
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      let timer: Timer;
      const settle = (answer: ServerMessage | ViewstampError): void => {
        timer.cancel();
        this.#waiting.delete(xid);
        if (answer instanceof ViewstampError) reject(answer);
        else if (answer.type === type || answer.type === "declined") resolve(answer as AnswerOf<Type> | Declined);
        else reject(new ViewstampError("BadMessage", `${this.url} answered with "${answer.type}"`));
      };
      // If the DNS look-up was still running at the last deadline, the node has not had its full time to answer yet.
      const startDeadline = (wasResolving: boolean): void => {
        timer = this.#environment.setTimer(timeoutMs, () => {
          const { dialing } = this.#link;
          const isResolving = dialing?.includes("DNS") ?? false;
          if (isResolving || wasResolving) return startDeadline(isResolving);
          this.#hasTimedOut = true;
          const why = dialing === undefined ? "" : ` (still waiting for ${dialing})`;
          settle(new ViewstampError("Timeout", `${this.url} gave no answer within ${timeoutMs} ms${why}`));
        });
      };
      const send = (): void => this.#link.send({ ...request, xid });
      startDeadline(false);
      this.#waiting.set(xid, settle);
      if (this.#link.welcome === undefined) this.#unsent.push(send);
      else send();
    });
  }

  close(): void {
    this.#link.drop("done", this.#hasTimedOut);
    this.#fail(new ViewstampError("Closed", `the connection to ${this.url} is closed`));
  }

  welcomed(link: ClientLink): void {
    link.settled();
    for (const send of this.#unsent.splice(0)) send();
  }

  received(_link: ClientLink, message: ServerMessage): void {
    if ("xid" in message) this.#waiting.get(message.xid)?.(message);
  }

  ended({ url }: ClientLink, { reason, rejection }: LinkEnd): void {
    this.#fail(rejection ?? new ViewstampError("NoQuorum", `${url}: ${reason}`, { data: { missing: [url] } }));
  }

  #fail(error: ViewstampError): void {
    this.#failure ??= error;
    for (const settle of [...this.#waiting.values()]) settle(error);
  }
}
