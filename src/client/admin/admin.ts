/**
 * What an operator asks a cluster: what each node says of itself, and changes of its membership.
 * @module
 */
import type { Change, NodeStatus, ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Transport } from "../../protocol/transport.ts";
import { addressesOf, type ClusterAddresses } from "../connection/cluster-list.ts";
import { credentialOnce } from "../connection/credential.ts";
import { Link, type LinkEnd, type LinkOwner } from "../connection/link.ts";
import { startCore } from "../core.ts";
import { FINAL_REFUSALS } from "../errors.ts";
import { type ClientCredential, checkCredential, MAX_TIMEOUT_MS } from "../options.ts";

/** What one address answered: a status, or why there is none. */
export type StatusAnswer =
  | { readonly url: string; readonly status: NodeStatus; readonly error: undefined }
  | { readonly url: string; readonly status: undefined; readonly error: ViewstampError };

/**
 * Asks every address at once. Each node has `timeoutMs` to answer, and more while the transport waits for DNS. A node that
 * fails gives an answer with an error, not a rejection.
 * @throws {ViewstampError} `InvalidOptions`, or `Unauthorized` if the credential function fails
 */
export async function clusterStatus(
  cluster: ClusterAddresses,
  environment: Environment,
  transport: Transport,
  timeoutMs = 2000,
  credential?: ClientCredential,
): Promise<StatusAnswer[]> {
  checkCredential(credential);
  const addresses = addressesOf(cluster, transport);
  const options = {
    environment,
    transport,
    timeoutMs,
    credential: await credentialOnce(credential, environment, timeoutMs),
  };
  const answers = addresses.map(
    ({ url }) => new Promise<StatusAnswer>((resolve) => new StatusProbe(url, options, resolve)),
  );
  return await Promise.all(answers);
}

/** A change of membership, and where to bring it. */
export interface MembershipChange {
  readonly cluster: ClusterAddresses;
  readonly environment: Environment;
  readonly transport: Transport;
  readonly credential?: ClientCredential | undefined;
  /** `add` lets a node join, `remove` takes it out and bars it, `lift` ends the bar. */
  readonly action: Change["action"];
  readonly id: string;
  /** The address of a node to add. */
  readonly url?: string;
  /** Default 30 000. */
  readonly timeoutMs?: number;
}

/**
 * Brings a change to the primary, wherever that is, and resolves with the number of the view that has it.
 * @throws {ViewstampError} `ChangeRefused`, `Timeout`, or why every node refuses to talk
 */
export async function changeMembership(change: MembershipChange): Promise<number> {
  const { action, cluster, credential, environment, id, timeoutMs, transport, url = "" } = change;
  const core = startCore({ cluster, credential, environment, transport, machines: [], silenceMs: DECIDE_MS });
  try {
    return await core.change(action, id, url, timeoutMs === undefined ? {} : { timeoutMs });
  } finally {
    await core.close();
  }
}

/** A change is answered once a view is decided, and the primary has more than one try. */
const DECIDE_MS = 5000;

const XID = 1;

interface ProbeOptions {
  readonly environment: Environment;
  readonly transport: Transport;
  readonly timeoutMs: number;
  readonly credential: string | undefined;
}

class StatusProbe implements LinkOwner {
  readonly #url: string;
  readonly #link: Link;
  #timer: Timer;
  readonly #answer: (answer: StatusAnswer) => void;

  constructor(url: string, options: ProbeOptions, answer: (answer: StatusAnswer) => void) {
    const { environment, transport, credential } = options;
    this.#url = url;
    this.#answer = answer;
    this.#timer = this.#deadline(options, false);
    // The probe's own deadline applies, not those of the link.
    const limits = { helloMs: MAX_TIMEOUT_MS, silenceMs: MAX_TIMEOUT_MS };
    this.#link = new Link(transport, environment, { url, greeting: { credential }, ...limits }, this);
  }

  /** `wasResolving`: the look-up was still running at the last deadline, so the node has not had its full time yet. */
  #deadline(options: ProbeOptions, wasResolving: boolean): Timer {
    const { environment, timeoutMs } = options;
    return environment.setTimer(timeoutMs, () => {
      const { dialing } = this.#link;
      const isResolving = dialing?.includes("DNS") ?? false;
      if (isResolving || wasResolving) {
        this.#timer = this.#deadline(options, isResolving);
        return;
      }
      this.#link.drop("no answer", true);
      const why = dialing === undefined ? "" : ` (still waiting for ${dialing})`;
      this.#fail(new ViewstampError("Timeout", `${this.#url} gave no answer within ${timeoutMs} ms${why}`));
    });
  }

  welcomed(link: Link): void {
    link.settled();
    link.send({ type: "askStatus", xid: XID });
  }

  received(link: Link, message: ServerMessage): void {
    if (message.type === "status") {
      this.#timer.cancel();
      link.drop("answered");
      this.#answer({ url: this.#url, status: message.status, error: undefined });
    } else if (message.type === "declined" && message.xid === XID) {
      link.drop("declined");
      this.#fail(new ViewstampError(FINAL_REFUSALS[message.code] ?? "Busy", `${this.#url} declined: ${message.text}`));
    }
  }

  frameDone(): void {}

  ended(_link: Link, end: LinkEnd): void {
    const text = `${this.#url}: ${end.reason}`;
    this.#fail(end.rejection ?? new ViewstampError("NoQuorum", text, { data: { missing: [this.#url] } }));
  }

  isWaiting(): boolean {
    return true;
  }

  #fail(error: ViewstampError): void {
    this.#timer.cancel();
    this.#answer({ url: this.#url, status: undefined, error });
  }
}
