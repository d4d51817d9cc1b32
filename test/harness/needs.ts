// Tests that cannot run everywhere say why, and the runner lists them.

export interface Need {
  readonly isMet: boolean;
  /** Completes "needs …". */
  readonly what: string;
  /** A skip for something `missing` fails a run with `--strict`. */
  readonly kind: "missing" | "expected";
}

/** A program or a right that a fully equipped machine has. */
export const equipment = (what: string, isMet: boolean): Need => ({ isMet, what, kind: "missing" });
/** A runtime, a system or a setting, without which the test does not apply. */
export const condition = (what: string, isMet: boolean): Need => ({ isMet, what, kind: "expected" });

export const NODE = condition("Node", !("bun" in process.versions || "deno" in process.versions));
export const PATCHABLE_FS = condition("Node, which lets node:fs be replaced", NODE.isMet);
export const LINUX = condition("Linux", process.platform === "linux");
export const POSIX = condition("a POSIX system", process.platform !== "win32");
export const ROOT = equipment("root", process.getuid?.() === 0);

/** Use in place of uvu's `skip`, which drops the title: `needing(test, LINUX, ROOT)("title", () => …)`. */
export function needing<Test extends { skip(title: string): void }>(test: Test, ...needs: Need[]) {
  const unmet = needs.find(({ isMet }) => !isMet);
  if (unmet === undefined) return test;
  return (title: string, _body?: unknown): void => {
    console.log(`SKIP ${JSON.stringify({ title, reason: `needs ${unmet.what}`, kind: unmet.kind })}`);
    test.skip(title);
  };
}
