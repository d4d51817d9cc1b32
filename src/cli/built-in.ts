/**
 * The machines that `viewstamp serve` runs.
 * @module
 */

import { viewstampJobs } from "../jobs/machine/machine.ts";
import { kv } from "../kv/machine.ts";
import { locks } from "../locks/machine/machine.ts";
import type { AnyMachine } from "../machine/definition.ts";

export const builtInMachines: readonly AnyMachine[] = [locks, kv, viewstampJobs];
