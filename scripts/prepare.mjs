// npm runs `prepare` when the package is installed from a git URL or a folder, which needs a build. It also runs it
// after `npm ci` in a checkout, which needs none, and in `npm pack`, where `prepack` has built already. In those two
// cases npm was started inside this folder.
import { realpathSync } from "node:fs";
import { sep } from "node:path";

const startedIn = process.env.INIT_CWD;
const isCheckout = startedIn !== undefined && (realpathSync(startedIn) + sep).startsWith(realpathSync(".") + sep);
if (!isCheckout) await import("./build.mjs");
