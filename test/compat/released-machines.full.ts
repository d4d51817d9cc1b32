// node test/compat/released-machines.full.ts [RUNS [FIRST_SEED]]
import { compareWithLastRelease } from "./released-machines.ts";

const [runs = 1000, first = 2000] = process.argv.slice(2).map(Number);
compareWithLastRelease(runs, first);
