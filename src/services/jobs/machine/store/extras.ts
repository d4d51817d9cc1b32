/**
 * The `extras` of a prepaid job as bytes: a bit for each field that is present, then their values in a fixed order.
 * Snapshots of version 7 hold these bytes and its account counts them, so a change needs a new machine version.
 *
 * A new option of jobs goes into `extras`, and needs a line in this file.
 * @module
 */

import type { Reader, Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import { readValue, writeValue } from "../../../../kernel/protocol/codec/values.ts";
import { NOT_UNDONE } from "../journal/notes.ts";
import { ERROR_DROPPED, OUT_OF_QUOTA } from "../limits.ts";
import type { Parts } from "../part-calls.ts";
import type { Extras } from "../state/rows.ts";

export interface FieldCodec<Value> {
  readonly write: (writer: Writer, value: Value) => void;
  readonly read: (reader: Reader) => Value;
}

/** The errors that the machine itself gives. Each takes one byte, so it never has to be dropped. */
const STOCK_ERRORS: readonly string[] = [
  ERROR_DROPPED,
  NOT_UNDONE + ERROR_DROPPED,
  OUT_OF_QUOTA,
  "the worker's session expired",
  "the worker never received the job",
  "the worker closed before the attempt ended",
  "the worker's client closed before the attempt ended",
];

export function isStockError(error: string): boolean {
  return STOCK_ERRORS.includes(error);
}

/** Any number fits, but a small natural one takes the least. */
export const COUNT: FieldCodec<number> = {
  write(writer, value) {
    const isNatural = Number.isSafeInteger(value) && value < 2 ** 52 && 1 / value > 0;
    writer.varuint(isNatural ? value + 1 : 0);
    if (!isNatural) writer.f64(value);
  },
  read(reader) {
    const value = reader.varuint();
    return value === 0 ? reader.f64() : value - 1;
  },
};

export const ERROR: FieldCodec<string> = {
  write(writer, error) {
    const number = STOCK_ERRORS.indexOf(error) + 1;
    writer.u8(number);
    if (number === 0) writeValue(writer, error);
  },
  read: (reader) => STOCK_ERRORS[reader.u8() - 1] ?? (readValue(reader) as string),
};

const FLAG: FieldCodec<true> = { write() {}, read: () => true };

function value<Value>(): FieldCodec<Value> {
  return { write: (writer, any) => writeValue(writer, any), read: (reader) => readValue(reader) as Value };
}

/** The type demands a codec for every field. Each seven fields take a byte of the mask, so common ones come first. */
function fields<Row extends object>(
  codecs: NoInfer<{ readonly [Name in keyof Row]-?: FieldCodec<Exclude<Row[Name], undefined>> }>,
): FieldCodec<Row> {
  const list = Object.entries(codecs) as [keyof Row, FieldCodec<unknown>][];
  const bits = new Map(list.map(([name], index) => [name, 2 ** index]));
  return {
    write(writer, row) {
      let mask = 0;
      for (const name in row) if (row[name] !== undefined) mask += bits.get(name)!;
      writer.varuint(mask);
      for (let index = 0; mask > 0; index++, mask = Math.floor(mask / 2))
        if (mask % 2 === 1) list[index]![1].write(writer, row[list[index]![0]]);
    },
    read(reader) {
      const row: Partial<Record<keyof Row, unknown>> = {};
      for (let index = 0, mask = reader.varuint(); mask > 0; index++, mask = Math.floor(mask / 2))
        if (mask % 2 === 1) row[list[index]![0]] = list[index]![1].read(reader);
      return row as Row;
    },
  };
}

const PARTS: FieldCodec<Parts> = fields<Parts>({ id: COUNT, bytes: COUNT });

/** A field that a job can gain without a check of the quota needs a budget in `quota/prepaid.ts`. */
export const EXTRAS: FieldCodec<Extras> = fields<Extras>({
  keyOrder: COUNT,
  isKept: FLAG,
  retainedMs: COUNT,
  maxLostTogether: COUNT,
  apartMs: COUNT,
  unreported: ERROR,
  crowdedRuns: COUNT,
  journal: fields({ id: COUNT, length: COUNT, bytes: COUNT, memory: COUNT, partBytes: COUNT }),
  placeInKey: COUNT,
  droppedAt: COUNT,
  forgets: value(),
  hasFailed: FLAG,
  wasCutOff: FLAG,
  enteredAt: COUNT,
  group: value(),
  priority: COUNT,
  paysForRate: FLAG,
  timeLimitMs: COUNT,
  maxBackoffMs: COUNT,
  jitter: COUNT,
  buffers: value(),
  trace: value(),
  failures: value(),
  progress: value(),
  resultBuffers: value(),
  debounceId: value(),
  debounceUntil: COUNT,
  journalCharge: COUNT,
  waits: fields({ open: COUNT, children: COUNT, endedChildren: COUNT, dueAt: COUNT, timers: value() }),
  suspension: fields({ seen: COUNT, token: value(), awaits: value(), wasClosed: FLAG, alsoAwaits: value() }),
  parent: fields({ queue: value(), id: value(), name: value(), generation: COUNT, isSaga: FLAG }),
  undos: fields({ started: COUNT, children: COUNT, stuck: COUNT, due: COUNT, failed: COUNT, floor: value() }),
  undoing: fields({
    outcome: value(),
    error: ERROR,
    stopping: value(),
    tries: fields({ count: COUNT, since: COUNT, error: ERROR, isByStep: FLAG, otherCount: COUNT }),
    hasUndone: FLAG,
    hasStepsLeft: value(),
    suspendedAt: COUNT,
    wasReopened: FLAG,
    isRetried: FLAG,
    isByStep: FLAG,
  }),
  renewed: COUNT,
  comebacks: COUNT,
  freshStarts: fields({ count: COUNT, firstOrder: COUNT }),
  sagaRuns: value(),
  patienceMs: COUNT,
  unseenFrom: COUNT,
  hasDoubtBelow: FLAG,
  hasStepsBelow: FLAG,
  finishedSteps: COUNT,
  tags: value(),
  messages: value(),
  steps: value(),
  awaits: value(),
  mayGiveWay: FLAG,
  stream: fields({ id: COUNT, length: COUNT, bytes: COUNT, memory: COUNT, settled: COUNT, partBytes: COUNT }),
  dataParts: PARTS,
  resultParts: PARTS,
});
