// The shell blocks of the users' pages can be pasted into an interactive zsh, the shell of macOS.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

const SHELL_BLOCK = /^ *```(?:sh|bash|zsh|shell)\n(.*?)^ *```$/gms;
/** The body of a here-document, an escaped character, or a quoted string. */
const QUOTED = /(?<=<<'?(\w+)\b.*\n)[\s\S]*?^\1$|\\[\s\S]|'[^']*'|"(?:\\[\s\S]|[^"\\])*"/gm;

/** What zsh reads differently from a script, and in which quotes it still does. */
const TRAPS = [
  { what: "a comment, which zsh takes for arguments", pattern: /(?<=^|[\s;])#/gm, inDoubleQuotes: false },
  { what: "a pattern, which zsh refuses if no file matches", pattern: /(?<!\$)\?|\[(?![\s[])/g, inDoubleQuotes: false },
  { what: "a history expansion", pattern: /(?<![$\\])![^\s=(]/g, inDoubleQuotes: true },
];

function trapsIn(page: string, text: string): string[] {
  return [...text.matchAll(SHELL_BLOCK)].flatMap(({ 1: code, index }) =>
    TRAPS.flatMap(({ what, pattern, inDoubleQuotes }) => {
      const exposed = code.replace(QUOTED, (quoted) =>
        inDoubleQuotes && quoted.startsWith('"') ? quoted : quoted.replace(/./g, "x"),
      );
      const lineOf = (at: number) => `${text.slice(0, index)}\n${code.slice(0, at)}`.split("\n").length;
      return [...exposed.matchAll(pattern)].map((found) => `${page}:${lineOf(found.index)}: ${what}`);
    }),
  );
}

const linesWithTraps = (...lines: string[]) =>
  trapsIn("a.md", ["```sh", ...lines, "```"].join("\n")).map((trap) => lines[Number(trap.split(":")[1]) - 2]);

test("every shell block of the users' pages can be pasted into zsh", () => {
  const pages = markdownPages.filter((page) => !page.startsWith("docs/internals/"));
  assert.equal(
    pages.flatMap((page) => trapsIn(page, readFile(page))),
    [],
  );
});

test("comments, patterns and history expansions are reported", () => {
  const lines = ["npm start    # it's a demo", "curl host/kv?prefix=a", "jq .nodes[0]", 'echo "done!now"'];
  for (const line of [...lines, "# 404"]) assert.equal(linesWithTraps("ls", line), [line]);
});

test("the same characters are accepted where zsh takes them literally", () => {
  const quoted = ["echo 'a # b!c'", 'curl "host/kv?prefix=a#b"', "open page#top", "sleep 1 & echo $! $?", "[ -f a ]"];
  assert.equal(linesWithTraps(...quoted, "cat > file <<'EOF'", "# it's a[0]!?", "EOF"), []);
  assert.equal(linesWithTraps("cat <<EOF", "text", "EOF", "ls # after"), ["ls # after"]);
});

test.run();
