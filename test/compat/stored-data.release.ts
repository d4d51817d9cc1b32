// The data of every release.
import { RELEASE_NAMES } from "./release.ts";
import { testStoredData } from "./stored-data.ts";

testStoredData(RELEASE_NAMES, true);
