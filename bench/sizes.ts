// The sizes of clusters that a benchmark compares. A variable of the environment replaces them, so that a small machine can run it too.

/** Returns the subjects for the sizes, the smallest first: "1,000 hosts". */
export function subjectsOf(variable: string, usual: number[]): string[] {
  const sizes = process.env[variable]?.split(",").map(Number) ?? usual;
  return sizes.toSorted((a, b) => a - b).map((size) => `${size.toLocaleString("en-US")} hosts`);
}

/** Returns the number of hosts of a subject. */
export const sizeOf = (subject: string): number => Number(subject.replaceAll(/,| hosts$/g, ""));
