/**
 * Formats a length of time in its two largest units, such as "3 h 20 min".
 * @module
 */

export function duration(ms: number): string {
  if (ms < 1000) return `${Math.floor(ms)} ms`;
  const seconds = Math.floor(ms / 1000);
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (minutes === 0) return `${seconds} s`;
  const rest = (value: number, unit: string): string => (value === 0 ? "" : ` ${value} ${unit}`);
  if (hours === 0) return `${minutes} min${rest(seconds % 60, "s")}`;
  return hours < 24 ? `${hours} h${rest(minutes % 60, "min")}` : `${Math.floor(hours / 24)} d${rest(hours % 24, "h")}`;
}
