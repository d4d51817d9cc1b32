/**
 * The reserves by which locks go on in a full cluster (docs/internals/resources.md). They overlap, so they cost only the
 * largest.
 * @module
 */
import type { Reserve } from "../../../kernel/protocol/access.ts";

const name = "the locks' reserve";

export const LOCK_RESERVES: Readonly<Record<"data" | "requests" | "held", Reserve>> = {
  /** `runOnce` claims and single flights. They outlive their callers, so they must leave memory for locks. */
  data: { name, share: 1 / 16 },
  /** Lock requests and leases. */
  requests: { name, share: 1 / 8, gauge: "lock_bytes" },
  /** Records of locks that clients already hold. */
  held: { name, share: 3 / 16, passesReplyBound: true },
};
