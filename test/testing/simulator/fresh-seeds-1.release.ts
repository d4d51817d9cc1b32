// The first half of the 300 fresh seeds. Each half has a file, so that they run side by side.
import { test } from "uvu";
import { passFresh } from "./seeds.ts";

test("150 fresh seeds find nothing", () => passFresh(150, 0));

test.run();
