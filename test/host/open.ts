// The `open` of these suites and of their programs. without-thread.full.ts runs them again with `thread: false`.
import process from "node:process";
import { open as openAsGiven } from "../../mod.ts";

export const open: typeof openAsGiven =
  process.env["TEST_WITHOUT_THREAD"] === "1" ? (options) => openAsGiven({ thread: false, ...options }) : openAsGiven;
