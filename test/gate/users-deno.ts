// Prints the path of the user's Deno, for `deno task test`. Inside a task, `deno` is the one that package.json pins.
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

const found = (process.env.PATH ?? "")
  .split(delimiter)
  .filter((folder) => !folder.endsWith(join("node_modules", ".bin")))
  .map((folder) => join(folder, process.platform === "win32" ? "deno.exe" : "deno"))
  .find((path) => existsSync(path));
console.log(found ?? process.execPath);
