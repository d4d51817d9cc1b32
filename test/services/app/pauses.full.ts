// The law of pauses on longer scripts, and with all users on one session. The arguments are the first and the last
// seed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkScript } from "./pauses/law.ts";
import { USERS } from "./pauses/users.ts";

const [first = 2, last = first] = process.argv.slice(2).map(Number).filter(Number.isInteger);
const names = Object.keys(USERS);

for (let seed = first; seed <= last; seed++)
  for (const together of [...names.map((name) => [name]), names])
    test(`${together.join(", ")} keep the law with seed ${seed}`, async () => {
      const { pauses } = await checkScript(together, { seed, steps: 10 });
      assert.ok(pauses > 0);
    });

test.run();
