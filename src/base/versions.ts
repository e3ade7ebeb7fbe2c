// Compares the versions of Weft, Linux and other programs by their first three numbers. Suffixes don't count, and a version without numbers
// is the oldest. A numeric Intl.Collator would take "unknown" for the newest, and add 10 ms to the CLI's start.

/** "v3.4.23-rc1" -> [3, 4, 23] */
export function numbersOf(version: string): [major: number, minor: number, patch: number] {
  const [, major = 0, minor = 0, patch = 0] = /^v?(\d+)(?:\.(\d+))?(?:\.(\d+))?/.exec(version) ?? [];
  return [Number(major), Number(minor), Number(patch)];
}

/** The version as a comparable number: "6.5.3-1-amd64" is 6005003. */
export function versionNumber(version: string): number {
  const [major, minor, patch] = numbersOf(version);
  return (major * 1000 + minor) * 1000 + patch;
}

export const compareVersions = (a: string, b: string): number => versionNumber(a) - versionNumber(b);

export const isAtLeast = (version: string, oldest: string): boolean => compareVersions(version, oldest) >= 0;
