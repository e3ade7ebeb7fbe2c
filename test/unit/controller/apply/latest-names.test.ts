// Which addresses a sandbox may lose when it is over its share of the engine's rules.
import { expect, it } from "vitest";
import { withoutLatest } from "../../../../src/controller/apply/name-shares.ts";

const addresses = (count: number, nameOf: (at: number) => string): { name: string }[] =>
  Array.from({ length: count }, (_, at) => ({ name: nameOf(at) }));

it("keeps a name that was looked up just before an answer with hundreds of addresses", () => {
  const all = [...addresses(3000, (at) => `n${at}`), { name: "wanted" }, ...addresses(200, () => "many")];
  const losable = withoutLatest(all).map(({ name }) => name);
  expect(losable).not.toContain("wanted");
  expect(losable).toContain("n2800");
});

it("gives up the old addresses of a name that always has new ones", () => {
  expect(withoutLatest(addresses(3200, () => "cdn"))).toHaveLength(3100);
});

it("gives up half, however many addresses the latest name has", () => {
  expect(withoutLatest([...addresses(200, (at) => `n${at}`), ...addresses(1800, () => "many")])).toHaveLength(1000);
  expect(withoutLatest([])).toEqual([]);
});
