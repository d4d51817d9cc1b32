/** Random histories of a storage, which shrink when they fail. */

import { historyOf, KINDS } from "../../../src/testing/conformance/storage-history.ts";
import { fc } from "../../harness/properties.ts";

const choice = fc.record({ what: fc.constantFrom(...KINDS), number: fc.nat(20), size: fc.nat(60) });

export const history = fc.array(choice, { maxLength: 40 }).map(historyOf);
