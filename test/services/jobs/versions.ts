// Tests name a version of the jobs machine by its number, so that they do not move on with the next release.

import { chainOf } from "../../../src/kernel/machine/definitions/chain.ts";
import type { AnyMachine } from "../../../src/kernel/machine/definitions/definition.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";

export const jobsVersion = (version: number): AnyMachine =>
  chainOf(viewstampJobs)[version - 1] as unknown as AnyMachine;
