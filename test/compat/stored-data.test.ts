// The data of the last release. stored-data.release.ts also goes on with its jobs, and opens that of all others.
import { LAST_RELEASE } from "./release.ts";
import { testStoredData } from "./stored-data.ts";

testStoredData([LAST_RELEASE], false);
