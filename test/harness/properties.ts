// Tests take fast-check from here, so that its seed is fixed.
import * as fc from "fast-check";
import { SEED } from "./seeds.ts";

fc.configureGlobal({ seed: SEED });

export { fc };

/** Parameters of `fc.assert` that put the predicate's error into the message, because uvu does not print a cause. */
export const WITH_ERROR = { noDefaultPlugins: true, plugins: [fc.defaultReporter({ includeErrorInReport: true })] };
