/**
 * The addresses of folders and keys, and the path of links to the folders above them.
 * @module
 */
import { elWith, userText, type View } from "./html.ts";

/** The name is escaped as in JSON first, because a URL cannot carry an unpaired surrogate. */
export function encodedName(name: string): string {
  return encodeURIComponent(JSON.stringify(name).slice(1, -1)).replaceAll("%2F", "/");
}

export function linkTo(parameter: "folder" | "key", name: string, ...children: View[]): View {
  return elWith("a", { href: `#keys?${parameter}=${encodedName(name)}` }, ...children);
}

export function nameIn(query: URLSearchParams, parameter: string): string | undefined {
  const text = query.get(parameter);
  if (text === null) return undefined;
  try {
    return JSON.parse(`"${text}"`);
  } catch {
    // An address that was typed by hand may have a bare quote or backslash.
    return text;
  }
}

/** A link to the root, and to each folder that contains `name`. */
export function breadcrumbs(name: string): View {
  const folders = [...name.matchAll(/[^/]*\//g)].map(({ 0: part, index }) =>
    linkTo("folder", name.slice(0, index + part.length), userText(part, 40)),
  );
  return elWith(
    "div.breadcrumbs",
    { role: "group", "aria-label": "Folders" },
    linkTo("folder", "", "All keys"),
    folders,
  );
}
