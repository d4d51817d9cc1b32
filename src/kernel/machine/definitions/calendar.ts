/**
 * Provides `dateOf`, with which a handler reads the cluster's date in a machine that has `calendar: true`.
 * @module
 */

/**
 * Returns `ctx.date` as a number. The field's type is optional, because only a machine with `calendar: true` has it.
 *
 * @example
 * ```ts
 * book: command(v.string(), (state, seat, ctx) => void state.set(seat, { bookedAt: dateOf(ctx) })),
 * ```
 *
 * @throws {TypeError} in a machine without `calendar: true`
 */
export function dateOf(ctx: { readonly now: number; readonly date?: number | undefined }): number {
  const { date } = ctx;
  if (date === undefined) throw new TypeError("ctx.date is missing; add calendar: true to the machine's definition");
  return date;
}
