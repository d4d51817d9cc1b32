import * as fc from "fast-check";

/** Parameters of `fc.assert` that put the predicate's error into the message, because uvu does not print a cause. */
export const WITH_ERROR = { noDefaultPlugins: true, plugins: [fc.defaultReporter({ includeErrorInReport: true })] };
