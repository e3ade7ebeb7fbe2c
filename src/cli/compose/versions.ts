// Versions of Compose, as its labels have them: "2.26.1", "v5.5.1".

export const compareVersions = (a: string, b: string): number =>
  a.replace(/^v/, "").localeCompare(b.replace(/^v/, ""), "en", { numeric: true });
