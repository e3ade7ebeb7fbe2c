// The sizes of clusters that a benchmark compares. A variable of the environment replaces them, so that a small machine can run it too.

/** Returns the subjects for the sizes, the smallest first: "1,000 hosts". @param {string} variable @param {number[]} usual */
export function subjectsOf(variable, usual) {
  const sizes = process.env[variable]?.split(",").map(Number) ?? usual;
  return sizes.toSorted((a, b) => a - b).map((size) => `${size.toLocaleString("en-US")} hosts`);
}

/** Returns the number of hosts of a subject. @param {string} subject */
export const sizeOf = (subject) => Number(subject.replaceAll(/,| hosts$/g, ""));
