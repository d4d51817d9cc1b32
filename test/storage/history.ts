/** Random histories of a storage, which shrink when they fail. */
import * as fc from "fast-check";
import { historyOf, KINDS } from "../../src/conformance/storage-history.ts";

const choice = fc.record({ what: fc.constantFrom(...KINDS), number: fc.nat(20), size: fc.nat(60) });

export const history = fc.array(choice, { maxLength: 40 }).map(historyOf);
