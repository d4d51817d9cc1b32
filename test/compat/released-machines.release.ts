// The seeds follow those of the recorded logs.
import { compareWithLastRelease } from "./released-machines.ts";

compareWithLastRelease(200, 1000);
