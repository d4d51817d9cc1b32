import { LOCK_MUTANTS } from "./lock-mutants.ts";
import type { Mutant } from "./mutant.ts";
import { REGRESSION_MUTANTS } from "./regression-mutants.ts";
import { REPLICATION_MUTANTS } from "./replication-mutants.ts";
import { STORAGE_MUTANTS } from "./storage-mutants.ts";
import { VIEW_MUTANTS } from "./view-mutants.ts";

export const MUTANTS: readonly Mutant[] = [
  ...VIEW_MUTANTS,
  ...REPLICATION_MUTANTS,
  ...STORAGE_MUTANTS,
  ...LOCK_MUTANTS,
  ...REGRESSION_MUTANTS,
];
