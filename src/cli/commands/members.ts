/**
 * `viewstamp members`: lists the nodes of a cluster, or changes its membership.
 * @module
 */
import { changeMembership, type MembershipChange } from "../../kernel/client/admin/admin.ts";
import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Arguments } from "../arguments.ts";
import { newestView } from "../ask-cluster.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, checkedAddress, checkedId, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { columns } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";

export const members: Command = {
  name: "members",
  summary: "List the nodes, add one, remove one, or let a removed one join again",
  positionals: ["list|add|remove|lift", "[ID]", "[URL]"],
  expects: (action) => (action === "list" ? 1 : action === "add" ? 3 : 2),
  options: clientOptions({ "timeout-ms": timeoutOption, json: jsonOption }),
  details: [
    "Actions:",
    "  list        print each node's id, role and address",
    "  add ID URL  let a new node join; then start it: viewstamp serve --id ID --listen URL --cluster …",
    "  remove ID   take the node out of the cluster and bar it from joining again",
    "  lift ID     lift the bar; if the other nodes' --cluster does not name the node, add it again",
  ],
  run: (args, terminal) => (args.positionals[0] === "list" ? list(args, terminal) : change(args, terminal)),
};

type Action = Exclude<MembershipChange["action"], "primary">;

/** One node that hangs must not hold up the command for long. */
const STATUS_MS = 2000;

async function list(args: Arguments, terminal: Terminal): Promise<number> {
  if (args.positionals.length > 1) throw new UsageError("members list takes no arguments");
  const view = await newestView(accessOf(args), timeoutOf(args, STATUS_MS));
  if (view instanceof ViewstampError) throw view;
  const nodes = nodesIn(view);
  const rows = [["ID", "ROLE", "ADDRESS"], ...nodes.map(({ id, role, url }) => [id, role, url ?? "-"])];
  const lines = args.has("json") ? [JSON.stringify({ vid: view.vid, members: nodes })] : columns(rows);
  for (const line of lines) terminal.data(line);
  return exitCode.ok;
}

interface ListedNode {
  readonly id: string;
  readonly role: "primary" | "backup" | "absent" | "invited" | "barred";
  readonly url: string | null;
}

function nodesIn({ primary, members, acceptors, invited, barred }: NodeStatus): ListedNode[] {
  const all = [
    ...members.map(({ id, url }): ListedNode => ({ id, role: id === primary ? "primary" : "backup", url })),
    ...barred.map((id): ListedNode => ({ id, role: "barred", url: null })),
    ...acceptors.map(({ id, url }): ListedNode => ({ id, role: "absent", url })),
    ...invited.map(({ id, url }): ListedNode => ({ id, role: "invited", url })),
  ];
  return all.filter((node, index) => all.findIndex(({ id }) => id === node.id) === index);
}

async function change(args: Arguments, terminal: Terminal): Promise<number> {
  const [action, id, url] = args.positionals as [Action, string?, string?];
  if (id === undefined) throw new UsageError("ID is missing");
  if (action === "add" && url === undefined) throw new UsageError("members add needs the URL of the new node");
  // The other actions accept any id, so that a node added by the library can always be removed.
  if (action === "add") checkedId(id, "ID");
  if (action !== "add" && url !== undefined) throw new UsageError(`members ${action} takes no URL`);
  const access = accessOf(args);
  const added = url === undefined ? {} : { url: checkedAddress(url, "URL") };
  const timeoutMs = timeoutOf(args);
  const before = await newestView(access, Math.min(timeoutMs, STATUS_MS));
  const vid = await changeMembership({ ...access, environment: systemEnvironment, action, id, ...added, timeoutMs });
  terminal.data(args.has("json") ? JSON.stringify({ vid }) : `view ${vid}`);
  const role = before instanceof ViewstampError ? "unknown" : nodesIn(before).find((node) => node.id === id)?.role;
  terminal.message(`viewstamp: ${changeText(action, id, role)}`);
  return exitCode.ok;
}

/** A repeated change succeeds too, and so does one with a mistyped id. The node's earlier role tells them apart. */
function changeText(action: Action, id: string, earlier: ListedNode["role"] | "unknown" | undefined): string {
  switch (action) {
    case "add":
      return earlier === "primary" || earlier === "backup" || earlier === "absent"
        ? `${id} was already a node of the cluster`
        : `invited ${id}; it becomes a member once it runs and has caught up`;
    case "remove":
      if (earlier === undefined) return `the cluster had no node ${id}; that id is now barred`;
      return earlier === "barred" ? `${id} was already removed` : `removed ${id}; that id is now barred`;
    case "lift":
      return earlier === "barred" || earlier === "unknown" ? `${id} is no longer barred` : `${id} was not barred`;
  }
}
