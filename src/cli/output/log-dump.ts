/**
 * The records of a log as `viewstamp log dump` prints them.
 * @module
 */

import { inspect } from "node:util";
import { tryDecodeCall } from "../../kernel/machine/contracts/interceptor.ts";
import type { Ballot } from "../../kernel/protocol/ballot.ts";
import { seedIn } from "../../kernel/protocol/codec/seed-body.ts";
import type { Entry } from "../../kernel/protocol/entry.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import { loggedCall } from "../../kernel/protocol/subject.ts";
import type { View } from "../../kernel/protocol/view.ts";
import { NOTE_NAME } from "../../kernel/storage/names.ts";
import type { LogRecord } from "../../kernel/storage/records.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import type { Piece } from "../offline/survey.ts";
import { viewstampText } from "./log-report.ts";

/** A line for each record, and one for each entry of an append. */
export function dumpLines(file: string, { offset, bytes, content }: Piece): string[] {
  const at = `${file} ${offset}`;
  switch (content.type) {
    case "bad":
      return [`${at} ${bytes} bytes that are not a valid block: ${content.why}`];
    case "unreadable":
      return [`${at} ${bytes} bytes at or after an unreadable position: ${content.why}`];
    case "padding":
      return [];
    case "checkpoint": {
      const { base, spans, facts } = content.checkpoint;
      const end = spans.at(-1);
      const log =
        end === undefined
          ? `no entries after ${viewstampText(base)}`
          : `log after ${viewstampText(base)} to ${end.vid}.${end.lastSeqno}`;
      return [`${at} checkpoint: view ${facts.view?.vid ?? 0}, ${log}`];
    }
    case "block":
      if (isWatermarkFile(file)) return [`${at} durable watermark of the log`];
      if (file === NOTE_NAME) return [`${at} note that data was quarantined`];
      if (!isLog(file)) return [`${at} chunk of ${bytes} bytes`];
      if (content.records.length === 0) return [`${at} watermark ${content.watermark}`];
      return content.records.flatMap((record) => linesOf(record).map((line) => `${at} ${line}`));
  }
}

function isWatermarkFile(file: string): boolean {
  return /^(aside-\d+-)?mark-/.test(file);
}

function isLog(file: string): boolean {
  return /^(aside-\d+-)?log-/.test(file);
}

function linesOf(record: LogRecord): string[] {
  switch (record.kind) {
    case "identity":
      return [`identity: incarnation ${record.incarnation}, cluster ${record.clusterId ?? "not known yet"}`];
    case "machines": {
      const { origin, promised, outcomes = [] } = record;
      const done = outcomes
        .map(({ seqno, isMigrated }) => `, ${isMigrated ? "" : "not "}migrated at ${seqno}`)
        .join("");
      return [`machines: started with ${textOfVersions(origin)}, promised to run ${textOfVersions(promised)}${done}`];
    }
    case "view":
      return [`view ${textOfView(record.view)}`];
    case "promised":
      return [`promised in instance ${record.instance}: ballot ${textOfBallot(record.ballot)}`];
    case "accepted": {
      const { ballot, value } = record.accepted;
      return [`accepted in instance ${record.instance}: ballot ${textOfBallot(ballot)}, view ${textOfView(value)}`];
    }
    case "level":
      return [`promised to catch up through ${viewstampText(record.through)} in view ${record.vid}`];
    case "append":
      return record.entries.map(textOfEntry);
    case "truncate":
      return [`entries after ${record.seqno} are dropped`];
    case "base":
      return [`the log begins after ${viewstampText(record.at)}`];
    case "snapshot": {
      const { number, at, chunks, bytes } = record.note;
      return [`snapshot ${number} at ${viewstampText(at)}: ${chunks} chunks, ${bytes} bytes`];
    }
    case "seal":
      return [`sealed: continues in segment ${record.next}`];
  }
}

function textOfVersions(versions: readonly MachineVersion[]): string {
  return versions.map(({ name, version }) => `${name} ${version}`).join(", ") || "none";
}

function textOfView({ vid, members, acceptors, barred, invited, primary }: View): string {
  const list = (what: string, ids: readonly string[]): string => (ids.length > 0 ? `, ${what} ${ids.join(" ")}` : "");
  const ids = (some: readonly { readonly id: string }[]): string[] => some.map(({ id }) => id);
  const rest = `${list("acceptors", ids(acceptors))}${list("barred", barred)}${list("invited", ids(invited))}`;
  return `${vid}: members ${ids(members).join(" ")}, primary ${primary}${rest}`;
}

function textOfBallot({ round, node }: Ballot): string {
  return `${round}.${node}`;
}

function textOfEntry({ kind, vid, seqno, time, session, number, body }: Entry): string {
  const whose = session.seqno > 0 ? ` of session ${viewstampText(session)}` : "";
  const which = number > 0 ? ` number ${number}` : "";
  const logged = kind === "command" ? loggedCall(body) : undefined;
  const call = logged && tryDecodeCall(logged.body);
  const by = logged?.subject ? ` for ${inspect(logged.subject, SHORT)}` : "";
  const what = call && `: ${call.machine}.${call.name} ${inspect(call.input, SHORT)}${by}`;
  return `entry ${vid}.${seqno}: ${kind}${whose}${which}, time ${time}, ${body.length} bytes${what ?? ""}`;
}

/** Options that print just enough of an input to recognise it. */
const SHORT = {
  breakLength: Number.POSITIVE_INFINITY,
  compact: true,
  depth: 3,
  maxArrayLength: 8,
  maxStringLength: 80,
};

/** Plain data for each record. */
export function dumpObjects(file: string, { offset, bytes, content }: Piece): unknown[] {
  switch (content.type) {
    case "bad":
    case "unreadable":
      return [{ file, offset, kind: content.type, bytes, why: content.why }];
    case "padding":
      return [];
    case "checkpoint":
      return [{ file, offset, kind: "checkpoint", ...content.checkpoint }];
    case "block":
      if (isWatermarkFile(file)) return [{ file, offset, kind: "marked", bytes }];
      if (file === NOTE_NAME) return [{ file, offset, kind: "note", bytes }];
      if (!isLog(file)) return [{ file, offset, kind: "chunk", bytes }];
      if (content.records.length === 0) return [{ file, offset, kind: "mark", mark: content.watermark }];
      return content.records.flatMap((record) => objectsOf(record).map((one) => ({ file, offset, ...one })));
  }
}

function objectsOf(record: LogRecord): object[] {
  if (record.kind !== "append") return [record];
  return record.entries.map(({ bytes: _, body, kind, ...entry }) => {
    const logged = kind === "command" ? loggedCall(body) : undefined;
    const call = logged && tryDecodeCall(logged.body);
    const by = logged?.subject ? { subject: logged.subject } : undefined;
    const known = call && { machine: call.machine, command: call.name, input: inspect(call.input, SHORT) };
    // A dump may end up in a bug report, and the seed would tell its reader the cluster's next random numbers.
    const isSecret = kind === "tick" && unlessThrown(() => seedIn(body)) !== undefined;
    const content = isSecret ? { isSeed: true } : { body: body.toBase64() };
    return { kind: "entry", what: kind, ...entry, ...known, ...by, ...content };
  });
}
