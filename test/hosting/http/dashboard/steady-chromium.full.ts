import { test } from "uvu";
import { inBrowser, open } from "./browser.ts";
import { testSteadiness } from "./steadiness.ts";

testSteadiness(inBrowser, async (url, hash) => {
  const page = await open(url, hash);
  return { evaluate: (expression) => page.evaluate(expression), pressTab: () => page.keyboard.press("Tab") };
});

test.run();
