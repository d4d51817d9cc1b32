import { test } from "uvu";
import * as assert from "uvu/assert";
import { Queue } from "../../../src/kernel/util/queue.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";

test("a queue gives its items in order while it wraps around and grows", () => {
  const random = new SeededRandom(1);
  const queue = new Queue<number>();
  const model: number[] = [];
  for (let item = 0; item < 5000; item++) {
    const draw = random.next();
    if (draw < 0.002) assert.equal(queue.takeAll(), model.splice(0));
    else if (draw < 0.45) assert.is(queue.shift(), model.shift());
    else {
      queue.push(item);
      model.push(item);
    }
    assert.is(queue.size, model.length);
  }
});

test.run();
