/**
 * Dates as the HTTP API and the command line take them.
 * @module
 */

/**
 * Reads an ISO 8601 date. It must have a time zone, because otherwise its meaning would depend on the process that
 * reads it.
 */
export function parseDate(text: string): number | undefined {
  const [, day] = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const date = Date.parse(text);
  // Engines turn 30 February into a day of March.
  return Number.isNaN(date) || day === undefined || new Date(day).toJSON()?.slice(0, 10) !== day ? undefined : date;
}
