// An error that blames a setting names its variable, if and only if the setting came from one.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../src/entry/app.ts";
import { withVariablesNamed } from "../../src/hosting/setup/blame.ts";
import { flagOf } from "../../src/hosting/setup/settings.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { invalidOption, variableOf } from "../../src/kernel/protocol/option-checks.ts";
import { CORE_NAMES } from "../../src/kernel/replica/setup/core-options.ts";
import { cleanUp, folder, viewstampWith } from "./support.ts";

const file = join(folder, "a-file");
const serve = ["serve", "--cluster", "a=ws://127.0.0.1:0"];

test("the CLI names the variable of a bad directory or id, but not if a flag overrides it", async () => {
  writeFileSync(file, "");
  for (const [flag, value, ...args] of [
    ["data", file, ...serve, "--id", "a"],
    ["data", file, "get", "k"],
    ["data", join(folder, "missing"), "get", "k"],
    ["id", "b", ...serve, "--data", join(folder, "unused")],
  ]) {
    const variables = { [variableOf(flag)]: value };
    const byVariable = await viewstampWith(variables, ...args);
    const byFlag = await viewstampWith(variables, ...args, `--${flag}`, value);
    assert.match(byVariable.err, variableOf(flag));
    assert.not.match(byFlag.err, "VIEWSTAMP_");
    assert.is(byVariable.code, byFlag.code);
  }
});

test("the open of viewstamp/app names VIEWSTAMP_CLUSTER, but not if the option overrides it", async () => {
  process.env["VIEWSTAMP_CLUSTER"] = "nowhere";
  const [byVariable, byOption] = await Promise.all(
    [{}, { cluster: "nowhere" }].map((one) => open(one).catch((e) => e)),
  );
  delete process.env["VIEWSTAMP_CLUSTER"];
  assert.is(byVariable.message, `${byOption.message} (the environment sets VIEWSTAMP_CLUSTER)`);
  assert.equal([byVariable.code, byVariable.data], [byOption.code, byOption.data]);
});

test("each tuning option leads to its own variable", () => {
  for (const name of CORE_NAMES) {
    const { message } = withVariablesNamed(invalidOption(name, "bad"), () => "variable") as Error;
    assert.is(message, `bad (the environment sets ${variableOf(flagOf(name))})`);
  }
});

test("an error that blames no setting, or names the variable already, is left alone", () => {
  for (const error of [new ViewstampError("Timeout", "raise timeoutMs"), invalidOption("id", "VIEWSTAMP_ID is bad")])
    assert.is(
      withVariablesNamed(error, () => "variable"),
      error,
    );
});

test.after(cleanUp);

test.run();
