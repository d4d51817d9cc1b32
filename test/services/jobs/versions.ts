// Tests name a version of the jobs machine by its number, so that they do not move on with the next release.

import { chainOf } from "../../../src/kernel/machine/definitions/chain.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";

export const jobsVersion = (version: number) => chainOf(viewstampJobs)[version - 1];
