// The seeds of a law's generated runs. VIEWSTAMP_RUNS asks for a longer run, and VIEWSTAMP_SEED gives the first seed.
import { SEED, sample } from "../../harness/seeds.ts";

export const seedsOf = (few: number, all: number): number[] =>
  Array.from({ length: Number(process.env.VIEWSTAMP_RUNS ?? sample(few, all)) }, (_, index) => SEED + index);
