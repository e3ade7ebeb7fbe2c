// `npm run slow -- --changed`: chooses the slow tests for a changed file. Product code belongs to areas. Tests, helpers and documents
// choose the tests that use them.
import { basename } from "node:path";
import { areasOf, areasOfSource } from "./areas.ts";
import { isCommon, usedBy } from "./checkout.ts";
import { sourcesOf } from "./imports.ts";

/** Returns a function that reports whether a test names a program or a fixture, or the folder of one. */
function namedBy(file: string) {
  const texts = [...sourcesOf(file)].flatMap(([path, text]) => (path.startsWith("src/") ? [] : [text]));
  return (path: string) => {
    const isInFolder = /^test\/(fixtures|vectors)\/|\.(go|mod|sum)$/.test(path);
    const name = isInFolder ? path.split("/").slice(1, 3).join("/") : basename(path);
    return texts.some((text) => text.includes(name));
  };
}

/**
 * @param paths of changed files
 * @param tests to choose from
 */
export function touchedBy(paths: readonly string[], tests: readonly string[]): { path: string; areas: string[]; tests: string[] }[] {
  const all = tests.map((file) => ({ file, uses: usedBy(file), names: namedBy(file) }));
  return paths.map((path) => {
    const areas = isCommon(path) ? areasOfSource(path) : [];
    const chosen = all.filter(({ file, uses, names }) =>
      areas.length > 0 ? areasOf(file).some((area) => areas.includes(area)) : uses(path) || (isCommon(path) && names(path)),
    );
    return { path, areas, tests: chosen.map(({ file }) => file) };
  });
}
