// Amounts, rates and times in words.

const UNITS = ["", "k", "M", "G", "T"];

function scaled(value: number, unit: string): string {
  let step = 0;
  let rest = value;
  while (rest >= 999.5 && step < UNITS.length - 1) {
    rest /= 1000;
    step += 1;
  }
  return `${rest >= 99.5 || step === 0 ? Math.round(rest) : rest.toPrecision(2)} ${UNITS[step]}${unit}`;
}

export const rateText = (bytesPerS: number): string => scaled(bytesPerS * 8, "bit/s");
export const bytesText = (bytes: number): string => scaled(bytes, "B");
export const countText = (count: number): string => count.toLocaleString("en");
/** "1 connection", "2 connections" */
export const plural = (count: number, word: string): string => `${countText(count)} ${word}${count === 1 ? "" : "s"}`;

export function ageText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 90) return `${seconds} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  return seconds < 129_600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}
