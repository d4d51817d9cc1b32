/**
 * One authenticated request of the dashboard: its rights, its reads of the node's own state, and its client for
 * changes.
 * @module
 */

import { identityOf, type Principal } from "../../../kernel/auth/credentials.ts";
import { forbiddenText, missingRight, type Right, readScope } from "../../../kernel/auth/rights.ts";
import { errorOfVerdict, verdictByAllow } from "../../../kernel/auth/verdict.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { startCore } from "../../../kernel/client/core.ts";
import type { CalledMachine } from "../../../kernel/client/service.ts";
import { outcomeOf } from "../../../kernel/client/session/outcome.ts";
import { type Need, NOTHING_ON_HOLD } from "../../../kernel/protocol/access.ts";
import { encodeCall } from "../../../kernel/protocol/calls.ts";
import type { Deadline } from "../../../kernel/protocol/deadline.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { readableStatus } from "../../../kernel/protocol/memory-uses.ts";
import type { HttpNode, Inspection } from "../../../kernel/replica/monitor.ts";
import type { ClientOrigin } from "../../../kernel/replica/net/clients.ts";
import { CLIENT_SERVICES } from "../../../services/app/services.ts";
import { NO_CLUSTER } from "../api/upstream.ts";
import { authenticate } from "../authentication.ts";

/** The time limit of each call that the node makes as a client. */
export const CALL_TIMEOUT_MS = 5000;

export class Caller {
  readonly node: HttpNode;
  /** `undefined` if the node admitted the request without a credential, which gives every right. */
  readonly principal: Principal | undefined;
  /** The node forwards this credential when it asks other nodes on the caller's behalf. */
  readonly credential: string | undefined;
  readonly #deadline: Deadline | undefined;

  /** @throws {ViewstampError} `Unauthorized` */
  static async of(node: HttpNode, request: Request): Promise<Caller> {
    const principal = await authenticate(node, request);
    return new Caller(node, principal, request.headers.get("Authorization")?.split(" ").at(-1));
  }

  constructor(node: HttpNode, principal: Principal | undefined, credential: string | undefined, deadline?: Deadline) {
    this.node = node;
    this.principal = principal;
    this.credential = credential;
    this.#deadline = deadline;
  }

  /** The same caller, whose commands no primary appends after the deadline. */
  until(deadline: Deadline | undefined): Caller {
    return new Caller(this.node, this.principal, this.credential, deadline);
  }

  may(need: Need): boolean {
    return this.principal === undefined || missingRight(this.principal.rights, [need]) === undefined;
  }

  mayWriteSome(machine: string): boolean {
    const writes = (right: Right): boolean =>
      right === "admin" || (right.machine === machine && right.mode === "write");
    return this.principal?.rights.some(writes) ?? true;
  }

  /** @throws {ViewstampError} `Forbidden` */
  require(need: Need): void {
    const { principal } = this;
    if (principal === undefined || this.may(need)) return;
    this.node.refused("FORBIDDEN");
    throw new ViewstampError("Forbidden", forbiddenText(principal.subject, need));
  }

  /**
   * Starts a client with the caller's credential, so that the primary checks the rights too. The client must be closed.
   * An admin's client gets in even if the cluster is at its limit of clients or sessions.
   */
  async connect(machine: CalledMachine): Promise<ClientCore> {
    const { node, credential } = this;
    const { transport, environment } = node;
    const { acceptors, clusterId } = (await this.inspect()).status;
    if (clusterId === "") throw new ViewstampError("NoQuorum", NO_CLUSTER);
    const cluster = [...new Set([node.advertised(), ...acceptors.map(({ url }) => url)])];
    const admission = this.may("admin") ? { urgent: true } : { machines: [machine] };
    return startCore({
      services: CLIENT_SERVICES,
      cluster,
      clusterId,
      credential,
      transport,
      environment,
      machines: [machine],
      requiredMachines: () => ({ ...admission, deadline: this.#deadline }),
      timeoutMs: CALL_TIMEOUT_MS,
    });
  }

  async inspect(): Promise<Inspection> {
    const inspection = await this.node.inspect(!this.may("admin"));
    if (inspection === undefined) throw notRunning();
    return {
      ...inspection,
      status: readableStatus(inspection.status, this.principal && readScope(this.principal.rights)),
    };
  }

  /** Whether the node is out of touch with a serving primary, so that another node may know better. */
  async isBehind(): Promise<boolean> {
    const inspection = await this.node.inspect();
    return inspection === undefined || inspection.obstacle !== undefined;
  }

  /** By session. Only an admin on the primary gets them, because sessions live on the primary's connections. */
  async origins(): Promise<ReadonlyMap<string, ClientOrigin> | undefined> {
    const isShown = this.may("admin") && (await this.inspect()).status.role === "primary";
    return isShown ? this.node.local.origins() : undefined;
  }

  /** The running version of a machine, or 0 if the cluster does not run it. */
  async versionOf(machine: string): Promise<number> {
    return (await this.inspect()).status.machines.find(({ name }) => name === machine)?.version ?? 0;
  }

  /**
   * Runs a query on the node's own state, so it works without a majority and adds nothing to the log. A listing shows
   * only what the caller may read. For any other query, call `require` first.
   */
  async query<Result>(machine: string, name: string, input: unknown, version = 1): Promise<Result> {
    const { node, principal } = this;
    // A long scan must leave the event loop to replication between its pages.
    await new Promise<void>((resume) => node.environment.afterIteration(resume));
    const scope = principal && readScope(principal.rights);
    const body = encodeCall(machine, name, input, version);
    // A user's machine may have the name of a built-in one. This read does not prolong a hold, so it ignores holds.
    const verdict = verdictByAllow(node, body, identityOf(principal), NOTHING_ON_HOLD);
    if (verdict.type === "refused") throw errorOfVerdict(verdict);
    const answer = await node.local.query(body, scope);
    if (answer?.type === "answer")
      return outcomeOf(`${machine}.${name}`, answer.body, false, undefined, CLIENT_SERVICES) as Result;
    throw answer?.type === "declined" ? new ViewstampError("Busy", answer.text) : notRunning();
  }
}

function notRunning(): ViewstampError {
  return new ViewstampError("Closed", "this node is starting or stopping: try again, or ask another node");
}
