// How generated tests get their seed and their number of runs.

/** The same in every run, unless `VIEWSTAMP_SEED` is set. `npm run test:full` sets a fresh one, and prints it. */
export const SEED: number = Number(process.env["VIEWSTAMP_SEED"] ?? 1);

/**
 * For a test whose `all` runs are costly: the gating levels make only the first `few`. `npm run test:full` makes all,
 * and so does a file that is run by itself.
 */
export const sample = (few: number, all: number): number => (process.env["VIEWSTAMP_SAMPLE"] === "1" ? few : all);
