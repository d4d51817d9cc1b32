/**
 * The operator's place: the page's address, what is typed and chosen there, and the keyboard's focus.
 * @module
 */
import { type Context, createContext } from "preact";
import { useContext, useEffect, useLayoutEffect, useState } from "preact/hooks";

/** The address that is being shown. It follows `location.hash` a moment later. */
export const Hash: Context<string> = createContext("");

export function useHash(): string {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = (): void => setHash(location.hash);
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  return hash;
}

/** Like `useState`, but the value is kept in the browser's history, so that Back and a reload restore it. */
export function useRemembered<Value>(name: string, initial: Value): [Value, (value: Value) => void] {
  const hash = useContext(Hash);
  const [value, setValue] = useState<Value>(() => history.state?.[name] ?? initial);
  useLayoutEffect(() => {
    if (hash === location.hash) history.replaceState({ ...history.state, [name]: value }, "");
  }, [hash, name, value]);
  return [value, setValue];
}

/** When the focused element is removed, gives the focus to the nearest element that contained it. */
export function keepFocus(): void {
  let path: HTMLElement[] = [];
  addEventListener("focusin", (event) => {
    path = event.composedPath().filter((target) => target instanceof HTMLElement);
  });
  const restore = (): void => {
    if (document.activeElement !== document.body || path[0]?.isConnected !== false) return;
    const heir = path.find(({ isConnected }) => isConnected)!;
    heir.tabIndex = -1;
    heir.focus({ preventScroll: true });
  };
  new MutationObserver(restore).observe(document.body, { childList: true, subtree: true });
}
