// npm runs `prepare` when the package is installed from a git URL or a folder, which needs a build. It also runs it
// after `npm ci` in a checkout, which needs none, and in `npm pack`, where `prepack` has built already. In those two
// cases npm was started inside this folder.
import { realpathSync } from "node:fs";
import { isAbsolute, sep } from "node:path";
import { writeExports } from "./entries.mjs";

const startedIn = process.env.INIT_CWD;
const isCheckout = startedIn !== undefined && (realpathSync(startedIn) + sep).startsWith(realpathSync(".") + sep);
if (!isCheckout) {
  await import("./build.mjs");
  // npm sets this to a path if it is about to pack the folder without `prepack`. A folder that it links keeps its sources.
  if (isAbsolute(process.env.npm_package_resolved ?? "")) writeExports({ hasSources: false });
}
