// Tests name a version of the jobs machine by its number, so that they do not move on with the next release.
import { viewstampJobs } from "../../src/jobs/machine/machine.ts";
import { chainOf } from "../../src/machine/chain.ts";

export const jobsVersion = (version: number) => chainOf(viewstampJobs)[version - 1];
