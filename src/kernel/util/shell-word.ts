/**
 * Quotes text for a shell, so that a user can paste the command that an error message suggests.
 * @module
 */

/** A shell reads the result as one word, and expands nothing in it. */
export function shellWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  // Use double quotes for a Windows path: cmd.exe has no single quotes, and a path cannot contain a double quote.
  if (/^([a-z]:|\\)\\[^"$`]*$/i.test(text)) return `"${text}"`;
  return `'${text.replaceAll("'", "'\\''")}'`;
}
