/**
 * Groups the rules' watchers by hook, so that a hook which no rule uses costs nothing.
 * @module
 */
import type { Watcher } from "./rule.ts";

export type Hooks = { readonly [Name in keyof Watcher]-?: readonly NonNullable<Watcher[Name]>[] };

export function hooksOf(watchers: readonly Watcher[]): Hooks {
  const of = <Name extends keyof Watcher>(name: Name): NonNullable<Watcher[Name]>[] =>
    watchers.flatMap((watcher) => watcher[name] ?? []);
  return {
    moved: of("moved"),
    decidesToSend: of("decidesToSend"),
    records: of("records"),
    sent: of("sent"),
    asked: of("asked"),
    gone: of("gone"),
    answered: of("answered"),
    answeredAll: of("answeredAll"),
    writing: of("writing"),
    durable: of("durable"),
    recovering: of("recovering"),
    recovered: of("recovered"),
    quarantining: of("quarantining"),
    saves: of("saves"),
    snapshot: of("snapshot"),
    proposed: of("proposed"),
    chosen: of("chosen"),
    alsoChosen: of("alsoChosen"),
    activated: of("activated"),
    committed: of("committed"),
    applied: of("applied"),

    started: of("started"),
    copied: of("copied"),
    ended: of("ended"),
  };
}
