/**
 * The output of `viewstamp log verify`.
 * @module
 */

import type { Viewstamp } from "../../kernel/protocol/view.ts";
import { shellWord } from "../../kernel/util/shell-word.ts";
import type { Piece } from "../offline/survey.ts";
import type { FileReport, Summary, Verification } from "../offline/verification.ts";
import { columns } from "./table.ts";
import type { Style } from "./terminal.ts";

export function verificationLines(directory: string, verification: Verification, style: Style): string[] {
  const { files, summary } = verification;
  const [header = "", ...rows] = columns([
    ["FILE", "BYTES", "STATE", "BLOCKS", "RECORDS", "ENTRIES"],
    ...files.map(({ name, bytes, state, blocks, records, entries }) => [
      name,
      ...[bytes, state, blocks, records, entries].map(String),
    ]),
  ]);
  return [
    ...(files.length > 0 ? [style.dim(header), ...rows] : []),
    ...files.flatMap(faultLines),
    ...(files.length > 0 ? [""] : []),
    ...(summary === undefined ? [] : [summaryLine(summary)]),
    ...verdictLines(directory, verification, style),
  ];
}

function faultLines({ name, faults }: FileReport): string[] {
  return faults.map(({ offset, bytes, what, why }) => `${name}: bytes ${offset} to ${offset + bytes} ${what}: ${why}`);
}

function summaryLine({ clusterId, incarnation, vid, base, end, snapshot }: Summary): string {
  const saved = snapshot === undefined ? "no snapshot" : `snapshot at ${viewstampText(snapshot.at)}`;
  const log =
    end.seqno === base.seqno
      ? `no entries after ${viewstampText(base)}`
      : `log ${base.seqno + 1} to ${viewstampText(end)}`;
  return `cluster ${clusterId ?? "not known yet"}, incarnation ${incarnation ?? "none"}, view ${vid}, ${log}, ${saved}`;
}

function verdictLines(directory: string, verification: Verification, style: Style): string[] {
  const { verdict, reason } = verification;
  switch (verdict) {
    case "sound":
      return [...quarantineLines(verification), `${directory}: ${style.green("sound")}: ${reason}`];
    case "torn":
      return [
        ...quarantineLines(verification),
        `${directory}: ${style.green("sound")}, with an incomplete last write: ${reason}`,
      ];
    case "empty":
      return [`${directory}: ${style.yellow("empty")}: ${reason}`];
    case "damaged":
      return [
        `${directory}: ${style.red("damaged")}: ${reason}`,
        "A node that starts on this directory quarantines all of it, and gets a fresh copy from the other nodes.",
        `If no node has healthy data, run viewstamp recover ${shellWord(directory)} to see what can be recovered.`,
      ];
    case "aside":
      return [
        `${directory}: ${style.red("set aside")}: ${reason}`,
        "The data is quarantined, and the node is waiting for a fresh copy from another node.",
        "Quarantined files are never deleted. If the disk has no room for a fresh copy, move them to another disk.",
        `If no node has healthy data, run viewstamp recover ${shellWord(directory)} to see what can be recovered.`,
      ];
  }
}

/**
 * Advice on quarantined files. They are still needed until the node is a member, because a learner's data may be
 * incomplete.
 */
function quarantineLines({ files, summary, asideOf }: Verification): string[] {
  const quarantined = files.filter(({ state }) => state === "set aside");
  if (quarantined.length === 0) return [];
  const bytes = quarantined.reduce((sum, file) => sum + file.bytes, 0);
  const what = `quarantined files (${quarantined.length}, ${bytes} bytes)`;
  if (summary?.isMember !== true) return [`${what}: keep them, because this node has not rejoined the cluster yet`];
  // Files of another cluster may be the only remaining copy of that cluster.
  const unless =
    asideOf === summary.clusterId ? "" : `, unless the cluster was replaced since, for example by "viewstamp recover"`;
  return [`${what} are no longer needed; you can delete them and the file "set-aside"${unless}`];
}

export function viewstampText({ vid, seqno }: Viewstamp): string {
  return `${vid}.${seqno}`;
}

/** One piece of a file, for `--blocks`. */
export function blockLine(file: string, { offset, bytes, content }: Piece): string {
  const where = `${file} ${offset} +${bytes}`;
  if (content.type === "bad") return `${where} not a valid block: ${content.why}`;
  if (content.type === "unreadable") return `${where} unreadable: ${content.why}`;
  if (content.type === "checkpoint" || content.type === "padding") return `${where} ${content.type}`;
  const counts = new Map<string, number>();
  for (const { kind } of content.records) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  const held = [...counts].map(([kind, count]) => `${kind} ${count}`).join(", ");
  return `${where} watermark ${content.watermark}${held === "" ? "" : ` ${held}`}`;
}

export function blockObject(file: string, { offset, bytes, content }: Piece): unknown {
  const { type } = content;
  if (type !== "block") return { file, offset, bytes, type };
  return { file, offset, bytes, type, mark: content.watermark, records: content.records.map(({ kind }) => kind) };
}
