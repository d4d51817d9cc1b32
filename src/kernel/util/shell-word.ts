/**
 * Quotes text for a shell, so that a user can paste the command that an error message suggests.
 * @module
 */

/** A shell reads the result as one word, and expands nothing in it. */
export function shellWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  // cmd.exe knows only double quotes, and a path of Windows cannot contain one.
  if (/^([a-z]:|\\)\\[^"$`]*$/i.test(text)) return `"${text}"`;
  return `'${text.replaceAll("'", "'\\''")}'`;
}
