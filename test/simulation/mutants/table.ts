/**
 * All mutants, by layer.
 * @module
 */

import { BACKUP_MUTANTS } from "./backup-mutants.ts";
import { CALENDAR_MUTANTS } from "./calendar-mutants.ts";
import { CLIENT_MUTANTS } from "./client-mutants.ts";
import { COMMIT_MUTANTS } from "./commit-mutants.ts";
import { CONFIG_MUTANTS } from "./config-mutants.ts";
import { DIVERGENCE_MUTANTS } from "./divergence-mutants.ts";
import { DRIVER_MUTANTS } from "./driver-mutants.ts";
import { FLIGHT_MUTANTS } from "./flight-mutants.ts";
import { JOB_MUTANTS } from "./job-mutants.ts";
import { KV_MUTANTS } from "./kv-mutants.ts";
import { CACHE_MUTANTS } from "./lock-cache-mutants.ts";
import { LOCK_MUTANTS } from "./lock-mutants.ts";
import { REQUEST_MUTANTS } from "./lock-request-mutants.ts";
import { MACHINE_MUTANTS } from "./machine-mutants.ts";
import type { Mutant } from "./mutant.ts";
import { PAXOS_MUTANTS } from "./paxos-mutants.ts";
import { QUOTA_MUTANTS } from "./quota-mutants.ts";
import { RECIPE_MUTANTS } from "./recipe-mutants.ts";
import { REGRESSION_MUTANTS } from "./regression-mutants.ts";
import { RSM_MUTANTS } from "./rsm-mutants.ts";
import { SERVICE_MUTANTS } from "./service-mutants.ts";
import { SERVING_MUTANTS } from "./serving-mutants.ts";
import { STORAGE_MUTANTS } from "./storage-mutants.ts";
import { SUBSCRIPTION_MUTANTS } from "./subscription-mutants.ts";
import { UPGRADE_MUTANTS } from "./upgrade-mutants.ts";
import { VIEW_MUTANTS } from "./view-mutants.ts";

export const MUTANTS: readonly Mutant[] = [
  ...PAXOS_MUTANTS,
  ...CONFIG_MUTANTS,
  ...RSM_MUTANTS,
  ...SERVING_MUTANTS,
  ...STORAGE_MUTANTS,
  ...CLIENT_MUTANTS,
  ...LOCK_MUTANTS,
  ...REQUEST_MUTANTS,
  ...UPGRADE_MUTANTS,
  ...CACHE_MUTANTS,
  ...RECIPE_MUTANTS,
  ...BACKUP_MUTANTS,
  ...REGRESSION_MUTANTS,
  ...VIEW_MUTANTS,
  ...DRIVER_MUTANTS,
  ...FLIGHT_MUTANTS,
  ...MACHINE_MUTANTS,
  ...KV_MUTANTS,
  ...COMMIT_MUTANTS,
  ...JOB_MUTANTS,
  ...QUOTA_MUTANTS,
  ...CALENDAR_MUTANTS,
  ...DIVERGENCE_MUTANTS,
  ...SUBSCRIPTION_MUTANTS,
  ...SERVICE_MUTANTS,
];
