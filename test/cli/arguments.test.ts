import { suite } from "uvu";
import * as assert from "uvu/assert";
import { parseArguments, type Shape } from "../../src/cli/arguments.ts";
import { get, put } from "../../src/cli/commands/kv.ts";
import { lock } from "../../src/cli/commands/lock.ts";
import { locks } from "../../src/cli/commands/locks.ts";
import { members } from "../../src/cli/commands/members.ts";
import { status } from "../../src/cli/commands/status.ts";
import { namedNodesOf, nodesOf } from "../../src/cli/connection.ts";
import { exitCodeOf } from "../../src/cli/exit-codes.ts";

const shape: Shape = {
  positionals: ["KEY", "[VALUE]"],
  options: {
    cluster: { type: "string", value: "LIST", help: "" },
    "timeout-ms": { type: "string", value: "MS", help: "" },
    json: { type: "boolean", help: "" },
  },
};
const withCommand: Shape = { ...shape, takesCommand: true };

function refusal(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    assert.is(exitCodeOf(error), 2);
    return (error as Error).message;
  }
  return "";
}

function refused(...args: string[]): string {
  return refusal(() => parseArguments(args, shape));
}

const parsing = suite("arguments");

parsing("may come in any order, and options take = or a space", () => {
  const args = parseArguments(["--json", "color", "--cluster=ws://a:1", "green", "--timeout-ms", "250"], shape);
  assert.equal(args.positionals, ["color", "green"]);
  assert.is(args.text("cluster"), "ws://a:1");
  assert.is(args.number("timeout-ms"), 250);
  assert.ok(args.has("json"));
  assert.equal(args.command, []);
});

parsing("keep the command after -- as it is", () => {
  const args = parseArguments(["night", "--json", "--", "sh", "-c", "exit 3", "--", "--json"], withCommand);
  assert.equal(args.positionals, ["night"]);
  assert.equal(args.command, ["sh", "-c", "exit 3", "--", "--json"]);
  assert.ok(args.has("json"));
});

parsing("may be any number of names if the last parameter repeats", () => {
  const names: Shape = { ...withCommand, positionals: ["NAME", "[NAME …]"] };
  assert.equal(parseArguments(["a", "b", "--json", "c", "--", "ls"], names).positionals, ["a", "b", "c"]);
  assert.equal(parseArguments(["a", "--", "ls"], names).positionals, ["a"]);
  assert.is(
    refusal(() => parseArguments(["--", "ls"], names)),
    "NAME is missing",
  );
});

parsing("an empty string counts as an argument", () => {
  assert.equal(parseArguments(["key", ""], shape).positionals, ["key", ""]);
});

parsing("arguments that begin with a dash go after --, if no command is expected there", () => {
  const { positionals, command } = parseArguments(["k", "--json", "--", "-5"], shape);
  assert.equal([positionals, command], [["k", "-5"], []]);
  assert.equal(parseArguments(["--", "--json", "--"], shape).positionals, ["--json", "--"]);
});

parsing("that are unknown are refused, near misses with a hint", () => {
  assert.is(refused("k", "--jsno"), "unknown option --jsno; did you mean --json?");
  assert.is(refused("k", "--jso"), "unknown option --jso; did you mean --json?");
  assert.is(refused("k", "--clusters=x"), "unknown option --clusters; did you mean --cluster?");
  assert.is(refused("k", "--verbose"), "unknown option --verbose");
  const hint = "; put arguments that begin with a dash after --";
  assert.is(refused("k", "-j"), `unknown option -j${hint}`);
  assert.is(
    refusal(() => parseArguments(["k", "-j", "--", "ls"], withCommand)),
    "unknown option -j",
  );
  assert.is(refused("k", "--constructor"), "unknown option --constructor");
  assert.is(refused("k", "--no-json"), "unknown option --no-json");
  assert.is(refused("k", "--timeout", "5"), "unknown option --timeout; did you mean --timeout-ms?");
  assert.is(refused("k", "--timeoutMs", "5"), "unknown option --timeoutMs; did you mean --timeout-ms?");
});

parsing("that lack or repeat something are refused", () => {
  assert.is(refused("k", "--cluster"), "--cluster needs a value: --cluster LIST");
  assert.is(refused("k", "--cluster", "--json"), "--cluster needs a value: --cluster LIST");
  assert.is(refused("k", "--cluster="), "--cluster needs a value: --cluster LIST");
  assert.is(refused("k", "--json=yes"), "--json takes no value");
  assert.is(refused("k", "--json", "--json"), "--json is given twice");
  assert.is(refused(), "KEY is missing");
  assert.is(refused("a", "b", "c"), 'too many arguments: "c"');
  assert.is(refused("k", "v", "--", "ls"), 'too many arguments: "ls"');
  assert.is(
    refusal(() => parseArguments(["k"], withCommand)),
    "the command is missing: write it after --",
  );
  assert.is(
    refusal(() => parseArguments(["k", "v", "sleep", "1"], withCommand)),
    'too many arguments: "sleep"; write the command after --',
  );
  assert.is(
    refusal(() => parseArguments(["k"], shape).text("cluster")),
    "--cluster is missing",
  );
});

parsing("that must be numbers are refused if they are not", () => {
  for (const value of ["abc", "1e999", " ", "5s"]) {
    const args = parseArguments(["k", `--timeout-ms=${value}`], shape);
    assert.match(
      refusal(() => args.number("timeout-ms", 5, 1)),
      "must be a number",
    );
  }
  const args = parseArguments(["k", "--timeout-ms=0"], shape);
  assert.is(args.number("timeout-ms"), 0);
  assert.is(
    refusal(() => args.number("timeout-ms", 5, 1)),
    '--timeout-ms must be a number of at least 1, not "0"',
  );
  assert.is(parseArguments(["k"], shape).number("timeout-ms", 5), 5);
  assert.is(parseArguments(["k", "--timeout-ms=9"], shape).number("timeout-ms", 5, 1, 9), 9);
  assert.is(
    refusal(() => parseArguments(["k", "--timeout-ms=10"], shape).number("timeout-ms", 5, 1, 9)),
    '--timeout-ms must be a number from 1 to 9, not "10"',
  );
});

parsing.run();

const lists = suite("--cluster");

const listed = (text: string) => parseArguments(["k", `--cluster=${text}`], shape);

lists("gives the same nodes however it is typed", () => {
  for (const text of ["a=ws://h:1,b=ws://h:2/", "a = h:1; b=http://h:2;", '"a=ws://h:1 b=ws://h:2"\r'])
    assert.equal(namedNodesOf(listed(text)), { a: "ws://h:1", b: "ws://h:2" }, text);
  assert.equal(nodesOf(listed("ws://[::1]:7001, wss://h")), [
    { id: undefined, url: "ws://[::1]:7001" },
    { id: undefined, url: "wss://h" },
  ]);
});

lists("may have port 0, at which a node listens on any free port", () => {
  assert.equal(namedNodesOf(listed("a=ws://h:0")), { a: "ws://h:0" });
});

lists("is refused if invalid, and the error names the flag", () => {
  const why = (text: string): string => refusal(() => namedNodesOf(listed(text)));
  assert.is(why("a=ws://h:1,a=ws://h:2"), "--cluster names a twice");
  assert.is(why("a=ws://h:1,b=ws://h:1"), "--cluster names ws://h:1 twice");
  for (const text of ["a=ws://h", "a=ws://", "a=ws://h:99999", "a=tcp://h:1", "=ws://h:1", "a b=ws://h:1"])
    assert.match(why(text), /^--cluster/, text);
  assert.is(why("ws://h:1"), "--cluster must name each node, as in a=ws://h:1");
});

lists("refuses an address that a space has separated from it", () => {
  const names: Shape = { ...withCommand, positionals: ["NAME", "[NAME …]"] };
  const parse = (...args: string[]) => parseArguments([...args, "--", "true"], names).positionals;
  for (const args of [
    ["--cluster", "ws://a:1", "ws://b:1"],
    ["--cluster=ws://a:1,", "wss://b"],
    ["--cluster", "a=ws://a:1", "b=ws://b:1"],
    ["--cluster", "a:1", "b:1"],
    ["--cluster", "http://a:1", "http://b:1"],
    ["--cluster", "ws://a:1", "127.0.0.1:2"],
  ])
    assert.match(
      refusal(() => parse("job", ...args)),
      /follows the value of --cluster.*separate addresses with commas/,
    );
  for (const name of ["job", "job:17", "https://example.com/page"])
    assert.equal(parse("first", "--cluster", "ws://a:1", name), ["first", name]);
  assert.equal(parse("ws://b:1", "--cluster", "ws://a:1"), ["ws://b:1"]);
});

const parseLine = (command: Shape, line: string) =>
  parseArguments(line.replace("LIST", "--cluster ws://a:1").split(" "), command).positionals;

lists("may be followed by an address that the command needs as an argument", () => {
  assert.equal(parseLine(members, "add d LIST ws://d:1"), ["add", "d", "ws://d:1"]);
  assert.equal(parseLine(put, "key LIST ws://d:1"), ["key", "ws://d:1"]);
  assert.equal(parseLine(put, "LIST 10.0.0.5:80 up"), ["10.0.0.5:80", "up"]);
  assert.equal(parseLine(get, "LIST localhost:3000"), ["localhost:3000"]);
  assert.equal(parseLine(lock, "LIST 10.0.0.5:5432 -- true"), ["10.0.0.5:5432"]);
});

lists("is refused if a surplus address follows it", () => {
  for (const [command, line] of [
    [members, "add d ws://d:1 LIST ws://b:1"],
    [members, "remove d LIST ws://b:1"],
    [members, "list LIST ws://b:1"],
    [put, "LIST ws://b:1 key value"],
    [get, "key LIST ws://b:1"],
    [lock, "LIST ws://b:1 job -- true"],
    [locks, "LIST ws://b:1"],
    [status, "LIST ws://b:1"],
  ] as const)
    assert.match(
      refusal(() => parseLine(command, line)),
      /ws:\/\/b:1 follows the value of --cluster/,
      line,
    );
});

lists.run();
