/**
 * Says what the latest change has done. It stays in sight until the next dialog, or until the operator goes elsewhere.
 * @module
 */
import { useContext, useLayoutEffect, useState } from "preact/hooks";
import { button, elWith, type Tone, type View } from "./html.ts";
import { Place } from "./place.ts";

interface Report {
  readonly view: View;
  readonly tone: Tone;
  readonly hash: string;
}

let show: ((report: Report | undefined) => void) | undefined;

/** `undefined` takes the last report away. */
export function report(view: View, tone: Tone = "good"): void {
  show?.(view === undefined ? undefined : { view, tone, hash: location.hash });
}

export function Outcome(): View {
  const [shown, setShown] = useState<Report | undefined>(undefined);
  const { entry } = useContext(Place);
  show = setShown;
  useLayoutEffect(() => setShown((old) => (old?.hash === location.hash ? old : undefined)), [entry]);
  const dismissal = button("×", () => setShown(undefined), { class: "quiet", "aria-label": "Dismiss" });
  if (shown === undefined) return null;
  return elWith(`div.notice.${shown.tone}.outcome`, { role: "status" }, elWith("span", {}, shown.view), dismissal);
}
