/**
 * Passes a node's events to the application, or those that need attention to the console.
 * @module
 */

import { notifyObserver, type ReplicaEvent } from "../../kernel/replica/contract.ts";
import { LogLimiter } from "../../kernel/replica/net/log-limiter.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import { warn } from "../../kernel/time/environment.ts";

type Observer = (event: ReplicaEvent) => void;

export function reporterOf(observer: Observer | undefined): Observer {
  if (observer !== undefined) return (event) => notifyObserver(observer, event);
  const limiter = new LogLimiter();
  return (event) => {
    const problem = problemIn(event);
    const text = problem && limiter.admit(problem, systemClock.now());
    if (text !== undefined) warn(text);
  };
}

function problemIn(event: ReplicaEvent): string | undefined {
  switch (event.event) {
    case "warning":
    case "tooOld":
      return event.text;
    case "rejected":
      return `${event.by === "us" ? "refused" : "refused by"} ${event.who}: ${event.text}`;
    case "setAside":
      return `this node has quarantined its data: ${event.reason}`;
    default:
      return undefined;
  }
}
