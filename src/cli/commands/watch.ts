/**
 * `viewstamp watch`: prints the keys under a prefix, and then their changes.
 * @module
 */
import { connect } from "../../entry/client.ts";
import type { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { KvWatchBatch } from "../../services/kv/client/watch.ts";
import { type KvChange, type KvValue, kv } from "../../services/kv/machine.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import { onEndSignal } from "../signals.ts";

export const watch: Command = {
  name: "watch",
  summary: "Print the keys under a prefix, then each change",
  positionals: ["[PREFIX]"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    json: { type: "boolean", help: "print one JSON object per batch, with bytes in base64 and null for a delete" },
  }),
  details: [
    'The output begins with a line "snapshot VERSION" and a line "put VERSION KEY VALUE" for each key. Then each change ' +
      'is a line "put VERSION KEY VALUE" or "delete VERSION KEY". Keys and text are quoted as in JSON. A reader that ' +
      "falls too far behind gets a new snapshot.",
    "It runs until interrupted. --timeout-ms limits only the wait for the first snapshot; a later outage is reported " +
      "on standard error, and the watch resumes by itself.",
  ],
  run: async (args, terminal) => {
    const [prefix = ""] = args.positionals;
    // The watch reports outages itself.
    await using client = await connect({ ...accessOf(args), machine: kv, timeoutMs: timeoutOf(args), onTrouble() {} });
    const interrupted = new AbortController();
    const stopListening = onEndSignal(() => interrupted.abort());
    const onTrouble = (problem: ViewstampError | undefined): void =>
      terminal.message(`viewstamp: ${problem === undefined ? "watching again" : `waiting: ${problem.message}`}`);
    try {
      for await (const batch of client.watch({ prefix, signal: interrupted.signal, onTrouble })) {
        for (const line of args.has("json") ? [jsonOf(batch)] : linesOf(batch)) terminal.data(line);
      }
    } finally {
      stopListening();
    }
    return exitCode.ok;
  },
};

function linesOf(batch: KvWatchBatch): string[] {
  return batch.type === "snapshot"
    ? [`snapshot ${batch.version}`, ...batch.entries.map(lineOf)]
    : batch.changes.map(lineOf);
}

function lineOf({ key, value, version }: KvChange): string {
  const subject = `${version} ${JSON.stringify(key)}`;
  return value === undefined ? `delete ${subject}` : `put ${subject} ${JSON.stringify(shownValue(value))}`;
}

function jsonOf(batch: KvWatchBatch): string {
  const shown = (all: readonly KvChange[]): object[] =>
    all.map(({ key, value, version }) => ({ key, value: value === undefined ? null : shownValue(value), version }));
  const content = batch.type === "snapshot" ? { entries: shown(batch.entries) } : { changes: shown(batch.changes) };
  return JSON.stringify({ ...batch, ...content });
}

function shownValue(value: KvValue): string | { readonly base64: string } {
  return typeof value === "string" ? value : { base64: value.toBase64() };
}
