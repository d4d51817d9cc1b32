// A clock for nodes and clients that share this process and talk over real sockets. It follows real time, but moves by
// at most one step in each turn of the event loop. A pause or a lack of CPU therefore reaches none of their deadlines,
// including those that no option sets. Other processes, threads, `Date` and the global timers keep real time.
import type { Timer } from "../../src/kernel/protocol/environment.ts";
import { systemClock } from "../../src/kernel/time/clock.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";

const TURN_MS = 5;
const { now: realNow, wallNow: realWallNow, setTimer: setRealTimer } = systemClock;

function install(clock: Pick<typeof systemClock, "now" | "wallNow" | "setTimer">): void {
  for (const target of [systemClock, systemEnvironment]) Object.assign(target, clock);
}

/** Lasts until it is disposed of. A `speed` above 1 shortens the waits of a test that mostly waits. */
export function paceClock(speed = 1): Disposable {
  const [began, wallBegan] = [realNow(), realWallNow()];
  let [turnAt, realTurnAt] = [began, began];
  const now = () => turnAt + Math.min(speed * (realNow() - realTurnAt), TURN_MS);
  const turns = setInterval(() => ([turnAt, realTurnAt] = [now(), realNow()]), TURN_MS / speed).unref();
  let isOver = false;
  const setTimer = (ms: number, callback: () => void, background?: boolean): Timer => {
    const due = now() + ms;
    const wait = (): Timer =>
      setRealTimer(Math.min(ms, Math.max(0, Math.ceil((due - now()) / speed))), check, background);
    const check = () => (isOver || now() >= due ? callback() : void (timer = wait()));
    let timer = wait();
    return { cancel: () => timer.cancel() };
  };
  install({ now, wallNow: () => Math.floor(wallBegan + now() - began), setTimer });
  return {
    [Symbol.dispose]() {
      isOver = true;
      clearInterval(turns);
      install({ now: realNow, wallNow: realWallNow, setTimer: setRealTimer });
    },
  };
}

/** Paces the clock for a whole suite. Call this before adding the hook that starts a node. */
export function onPacedClock(
  suite: { before(hook: () => void): void; after(hook: () => void): void },
  speed = 1,
): void {
  let clock: Disposable;
  suite.before(() => void (clock = paceClock(speed)));
  suite.after(() => clock[Symbol.dispose]());
}
