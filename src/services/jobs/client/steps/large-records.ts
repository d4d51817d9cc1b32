/**
 * The large values of one `journal` command: the one that it stores, and those in its reply.
 * @module
 */
import type { RecordInput } from "../../machine/journal/calls.ts";
import type { JournalPage, JournalRecord } from "../../machine/workers/reports.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { textOf } from "../failures.ts";
import type { Upload } from "../parts.ts";
import { isLarge, type LargeValue } from "../values.ts";
import { isUnstorable, newUpload, receive, stagePatiently } from "./attempt-parts.ts";
import { quotaRefusalIn } from "./quota-wait.ts";

export const isLargeRecord = ({ value, job }: RecordInput): boolean => isLarge(value) || isLarge(job?.data);
export const hasParts = ({ parts }: JournalRecord): boolean => parts !== undefined;

export class LargeRecords {
  readonly #attempt: AttemptControl;
  readonly #upload: Upload;
  /** A step's result, which need not be fetched again. */
  #own: { readonly id: number; readonly value: LargeValue } | undefined;

  constructor(attempt: AttemptControl) {
    this.#attempt = attempt;
    this.#upload = newUpload(attempt);
  }

  /**
   * Returns what is to be sent in the record's place. A child that finds no free quota is thrown back to be parked,
   * unless it `mustGo`.
   */
  async stage(
    record: RecordInput,
    mustGo: boolean,
    reader: { refused(name: string, error: unknown): void },
  ): Promise<RecordInput[]> {
    const [attempt, upload] = [this.#attempt, this.#upload];
    const { job, value, buffers, ...head } = record;
    const stage = async (): Promise<RecordInput> =>
      job
        ? { ...record, job: await upload.stage(job.queue, job, "data") }
        : upload.stage(attempt.owner.queue, record, "value");
    if (job === undefined) upload.use = "step";
    const waits = job === undefined || mustGo;
    try {
      const staged = await stagePatiently(attempt, upload, stage, waits);
      this.#own = staged.parts && { id: staged.parts.id, value: value as LargeValue };
      return [staged];
    } catch (error) {
      if (!isUnstorable(error) || (!waits && quotaRefusalIn(error) !== undefined)) throw error;
      if (job !== undefined) reader.refused(record.name, error);
      // Without the result of a late try, its undo stays in doubt.
      return record.kind === "step" ? [{ ...head, fault: "unstorable", error: textOf(error.message) }] : [];
    }
  }

  /** The page with values in the place of its `parts`. */
  async filled(page: JournalPage): Promise<JournalPage> {
    const records: JournalRecord[] = [];
    for (const { parts, ...record } of page.records)
      if (parts === undefined) records.push(record);
      else if (parts.id === this.#own?.id) records.push({ ...record, value: this.#own.value.decode() });
      else records.push({ ...record, value: await receive(this.#attempt, parts) });
    return { ...page, records };
  }

  release(): void {
    this.#upload.release();
  }
}
