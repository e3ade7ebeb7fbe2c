// Compares two results, and returns a list of differences with their places. Messages are equal if Weft's begins with the whole of
// Docker's, because Weft's continue with the remedy.

export interface Difference {
  aspect: string;
  docker: string;
  weft: string;
}

const ABSENT = "(absent)";

const shown = (value: unknown) => (value === undefined ? ABSENT : JSON.stringify(value));

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null && !Array.isArray(value);

export function compareTrees(docker: unknown, weft: unknown, path = ""): Difference[] {
  if (isObject(docker) && isObject(weft)) {
    const keys = [...new Set([...Object.keys(docker), ...Object.keys(weft)])].sort();
    return keys.flatMap((key) => compareTrees(docker[key], weft[key], `${path}.${key}`));
  }
  if (Array.isArray(docker) && Array.isArray(weft)) {
    const length = Math.max(docker.length, weft.length);
    return Array.from({ length }, (_, at) => compareTrees(docker[at], weft[at], `${path}[${at}]`)).flat();
  }
  return shown(docker) === shown(weft) ? [] : [{ aspect: path, docker: shown(docker), weft: shown(weft) }];
}

export const compareTexts = (aspect: string, docker: string, weft: string): Difference[] =>
  docker === weft ? [] : [{ aspect, docker, weft }];

const goesOn = (line: string, longer: string) =>
  line === longer || (line !== "" && longer.startsWith(line) && /^[:;,. ]/.test(longer.slice(line.length)));

export function compareRefusals(docker: string, weft: string): Difference[] {
  const [lines, others] = [docker.split("\n"), weft.split("\n")];
  const same = lines.length === others.length && lines.every((line, at) => goesOn(line, others[at] ?? ""));
  return same ? [] : [{ aspect: "stderr", docker, weft }];
}
