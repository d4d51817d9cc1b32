/**
 * Says what the latest change has done. It stays in sight until the next dialog, or until the operator goes elsewhere.
 * @module
 */
import { useContext, useLayoutEffect, useState } from "preact/hooks";
import { button, elWith, type View } from "./html.ts";
import { Place } from "./place.ts";

interface Report {
  readonly view: View;
  readonly hash: string;
}

let show: ((report: Report | undefined) => void) | undefined;

/** `undefined` takes the last report away. */
export function report(view: View): void {
  show?.(view === undefined ? undefined : { view, hash: location.hash });
}

export function Outcome(): View {
  const [shown, setShown] = useState<Report | undefined>(undefined);
  const { entry } = useContext(Place);
  show = setShown;
  useLayoutEffect(() => setShown((old) => (old?.hash === location.hash ? old : undefined)), [entry]);
  const dismissal = button("×", () => setShown(undefined), { class: "quiet", "aria-label": "Dismiss" });
  return shown && elWith("div.notice.good.outcome", { role: "status" }, elWith("span", {}, shown.view), dismissal);
}
