/**
 * Keeps the keyboard's focus and the selected text through updates. A browser drops both from an element that moves.
 * @module
 */

/** When the focused element is removed for good, the focus goes to the nearest element that contained it. */
export function keepFocus(): void {
  let path: HTMLElement[] = [];
  addEventListener("focusin", (event) => {
    path = event.composedPath().filter((target) => target instanceof HTMLElement);
  });
  onUpdate((isTouched) => {
    if (document.activeElement !== document.body || path[0] === undefined || !isTouched(path[0])) return;
    const heir = path.find(({ isConnected }) => isConnected)!;
    if (heir !== path[0]) heir.tabIndex = -1;
    heir.focus({ preventScroll: true });
  });
}

/** Selects the same text again if its row has moved, or if more has been appended to it. */
export function keepSelection(): void {
  const selection = getSelection()!;
  let last: { readonly ends: [Node, number, Node, number]; readonly text: string } | undefined;
  document.addEventListener("selectionchange", () => {
    const { anchorNode, anchorOffset, focusNode, focusOffset, isCollapsed } = selection;
    last = isCollapsed
      ? undefined
      : { ends: [anchorNode!, anchorOffset, focusNode!, focusOffset], text: textOf(selection) };
  });
  onUpdate((isTouched) => {
    if (last === undefined) return;
    const [from, start, to, end] = last.ends;
    if (!(isTouched(from) || isTouched(to)) || !reaches(from, start) || !reaches(to, end)) return;
    selection.setBaseAndExtent(from, start, to, end);
    if (textOf(selection) !== last.text) selection.removeAllRanges();
  });
}

function textOf(selection: Selection): string {
  return selection.getRangeAt(0).toString();
}

function reaches(node: Node, offset: number): boolean {
  return node.isConnected && offset <= (node instanceof Text ? node.length : node.childNodes.length);
}

/** `isTouched` tells whether the update has moved, removed or rewritten a node. */
function onUpdate(updated: (isTouched: (node: Node) => boolean) => void): void {
  const observer = new MutationObserver((records) => {
    const touched = records.flatMap(({ type, target, removedNodes }) =>
      type === "characterData" ? [target] : [...removedNodes],
    );
    updated((node) => !node.isConnected || touched.some((one) => one.contains(node)));
  });
  observer.observe(document.body, { childList: true, characterData: true, subtree: true });
}
