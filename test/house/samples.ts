export interface Sample {
  /** Where it stands, for the message: `README.md:35`. */
  readonly place: string;
  readonly code: string;
  /** The file name in its first line, as in `// stock.ts`. */
  readonly name?: string;
  /** The named samples above it on its page, which it may import. */
  readonly modules?: Readonly<Record<string, string>>;
  /** The block marked `output` that follows it. A sample that has one is a program, which the tests run. */
  readonly output?: string;
}

/** The code blocks marked `ts` of a Markdown file, or of the comment that heads a source file. */
export function samplesIn(path: string, text: string): Sample[] {
  const shown = path.endsWith(".md") ? text : headOf(text);
  const blocks = [...shown.matchAll(/^```(\w*)\n(.*?)^```$/gms)];
  let modules: Sample["modules"];
  let last: Sample;
  return blocks.flatMap(({ 1: language, 2: code, index }, at) => {
    const place = `${path}:${shown.slice(0, index).split("\n").length + 1}`;
    if (language === "output" && !/^(ts|diff)$/.test(blocks[at - 1]?.[1]))
      throw new Error(`${place}: output without a ts block`);
    const name = code.match(/^ ?\/\/ ([\w./-]+\.m?ts)\b/)?.[1];
    const output = blocks[at + 1]?.[1] === "output" ? blocks[at + 1][2] : undefined;
    if (language === "diff" && name) {
      modules = { ...modules, [name]: edited(modules[name], code) };
      // An output after an edit is that of the last program, run again.
      return output ? [{ ...last, place, modules, output }] : [];
    }
    if (language !== "ts") return [];
    last = { place, code, ...(name && { name }), ...(modules && { modules }), ...(output && { output }) };
    if (name) modules = { ...modules, [name]: code };
    return [last];
  });
}

/** Applies a block marked `diff`, which shows only the lines that change, and the line before an addition. */
export function edited(text: string, diff: string): string {
  const lines = text.split("\n");
  let at = 0;
  for (const line of diff.split("\n").filter(Boolean)) {
    const [mark, content] = [line[0], line.slice(1)];
    if (mark === "+") lines.splice(at, 0, content);
    else at = lines.indexOf(content, at);
    if (at < 0) throw new Error(`the edited file lacks the line: ${content}`);
    if (mark === "-") lines.splice(at, 1);
    else at++;
  }
  return lines.join("\n");
}

/** Whether a program printed what its page shows, where "…" stands for any text within a line. */
export function isShownBy(output: string, printed: string): boolean {
  const pattern = output.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&").replaceAll("…", ".*");
  return new RegExp(`^${pattern}$`).test(printed);
}

/** How every warning of the checks of a machine ends. */
export const CHECK_WARNING =
  /add checks: \{ \w+: false \} to the machine|the unknown (name|option)|got a (promise|function) in place of|takes every WebSocket/;

/** Same lines, so that places stay right; only the stars are gone. */
function headOf(text: string): string {
  const comment = text.slice(0, text.indexOf("*/"));
  return comment.replaceAll(/^ \* ?/gm, "");
}

/** Where a program runs. The named programs of a page share their data, like the steps of a tutorial. */
export function directoryOf({ place, name }: Sample): string {
  return (name ? place.replace(/:\d+$/, "") : place).replaceAll(/\W/g, "-");
}
