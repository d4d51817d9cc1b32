/**
 * Stops old code from silently dropping a new input field during a rolling deploy
 * (docs/internals/machines.md#editing-in-place). A call may have a field that the primary's schema ignores. The primary
 * then asks an updated member whether the new code reads that field. The client retries meanwhile. The primary has to
 * ask because a client without the machine's definition cannot say whether a field is new.
 * @module
 */
import { calleeOf } from "../../protocol/calls.ts";
import type { Query } from "../../protocol/client-messages.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { versionOf, versionsOf } from "../../protocol/machine-versions.ts";
import type { AskInput, InputRead } from "../../protocol/messages.ts";
import { crc32 } from "../../util/crc32.ts";
import { keyDigest } from "../../util/digests.ts";
import type { Uses } from "../components.ts";
import { unwrapped } from "../upgrade/awaited.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";

/** Added to the size of each `askInput`, so that the byte limit also bounds the number of small requests. */
const QUESTION_BYTES = 256;

/** The edited versions that a call was written for. `unknown` while the primary waits for a member's answer. */
export type WrittenFor = readonly MachineVersion[] | undefined | "unknown";

export class InputCheck {
  readonly #node: Uses<"state">;
  readonly #led: LedView;
  /** Returns the reachable members that run edited code. */
  readonly #members: () => readonly Progress[];
  /** Keyed by a checksum of the call. Cleared every `suspectMs`, so a lost `askInput` is sent again. */
  readonly #verdicts: Map<string, "asked" | "reads" | "ignores"> = new Map();
  #forgetsAt = 0;
  #askedBytes = 0;

  constructor(node: Uses<"state">, led: LedView, members: () => readonly Progress[]) {
    this.#node = node;
    this.#led = led;
    this.#members = members;
  }

  writtenFor(kind: AskInput["kind"], call: Pick<Query, "body" | "edited">, now: number): WrittenFor {
    const { state, options } = this.#node;
    const members = this.#members();
    const body = unwrapped(call.body);
    const name = calleeOf(body)?.machine ?? "";
    const version = Math.max(0, ...members.map(({ edits }) => versionOf(edits, name)));
    const known = Math.max(versionOf(call.edited ?? [], name), ...versionsOf(state.machine.build.supported, name));
    const fields = version > known ? state.machine.ignoredFields(kind, body) : [];
    if (fields.length === 0) return call.edited;
    if (now >= this.#forgetsAt) {
      this.#verdicts.clear();
      [this.#forgetsAt, this.#askedBytes] = [now + options.suspectMs, 0];
    }
    const key = `${kind} ${body.length} ${crc32(body)}`;
    const verdict = this.#verdicts.get(key);
    if (verdict === "ignores") return call.edited;
    if (verdict === "reads") return [{ name, version }];
    if (verdict === undefined && this.#askedBytes < options.maxPendingBytes) {
      this.#verdicts.set(key, "asked");
      this.#askedBytes += body.length + QUESTION_BYTES;
      const { peer } = members.find(({ edits }) => versionOf(edits, name) === version)!;
      const ignored = fields.map((field) => keyDigest(field));
      this.#led.send(peer.id, { type: "askInput", vid: this.#led.view.vid, key, kind, body, ignored });
    }
    return "unknown";
  }

  onAnswer({ key, readsMore }: InputRead): void {
    if (this.#verdicts.has(key)) this.#verdicts.set(key, readsMore ? "reads" : "ignores");
  }
}
