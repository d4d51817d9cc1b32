/**
 * Locates a syntax error in JSON. The engines' messages often lack the position, and Bun's always do.
 * @module
 */

const STRING = String.raw`"(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"`;
const SCALAR = String.raw`true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?`;
const TOKEN = new RegExp(String.raw`(${STRING})|(${SCALAR})|[^ \t\r\n]`, "g");

/** The line of the first token that is out of place, or of the last token if the text ends too early. */
export function lineOfSyntaxError(json: string): number {
  const closers: string[] = [];
  let expected: "value" | "key" | ":" | "," = "value";
  let previous = "";
  let position = 0;
  for (const { 0: token, 1: text, 2: scalar, index } of json.matchAll(TOKEN)) {
    position = index;
    if (token === closers.at(-1) && (expected === "," || previous === "{" || previous === "[")) {
      closers.pop();
      expected = ",";
    } else if (expected === "value" && (token === "{" || token === "[")) {
      closers.push(token === "{" ? "}" : "]");
      expected = token === "{" ? "key" : "value";
    } else if (expected === "value" && (text ?? scalar) !== undefined) expected = ",";
    else if (expected === "key" && text !== undefined) expected = ":";
    else if (token === expected && closers.length > 0)
      expected = token === "," && closers.at(-1) === "}" ? "key" : "value";
    else break;
    previous = token;
  }
  return json.slice(0, position).split(/\r\n?|\n/).length;
}
