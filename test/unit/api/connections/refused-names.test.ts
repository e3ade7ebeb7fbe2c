// Lookups that an allowlist refuses, as drops in a client's readings.
import { expect, it } from "vitest";
import { Ends } from "../../../../src/api/connections/ends.ts";
import { RefusedNames } from "../../../../src/api/connections/refused-names.ts";
import type { EndView } from "../../../../src/controller/views/ends.ts";

const viewOf = (id: string): EndView => ({
  ...{ kind: "container", id, name: id, host: "", services: [] },
  ...{ network: { id: "n", name: "shop" }, address: id === "web" ? "10.0.0.2" : "10.0.0.3" },
});

function watch(isSelected = (_: EndView): boolean => true) {
  const ends = new Ends(isSelected, () => "");
  const refused = new RefusedNames(ends, (id) => [viewOf(id)]);
  const names = new Map<number | undefined, string | undefined>();
  const read = (atMs: number) => {
    const { drops, ...rest } = refused.report(atMs);
    const news = ends.news();
    for (const { number, name } of news.ends) names.set(number, name);
    const lines = drops.map(({ from, to, packets }) => `${names.get(from)} ${names.get(to)} ${packets}`);
    return { ...rest, lines, goneEnds: news.goneEnds.map((number) => names.get(number)) };
  };
  return { read, refuse: (sandbox: string, name: string): void => refused.add({ sandbox, name, by: "--egress" }) };
}

it("counts each sandbox and name, reports only changes, and forgets them after five minutes", () => {
  const { read, refuse } = watch();
  for (const name of ["a.example", "A.example", "b.example"]) refuse("web", name);
  expect(read(0).lines).toEqual(["web a.example 2", "web b.example 1"]);
  refuse("web", "b.example");
  expect(read(200_000).lines).toEqual(["web b.example 2"]);
  expect(read(300_001)).toMatchObject({ lines: [], goneDrops: [expect.any(Number)] });
  expect(read(301_000).goneEnds).toEqual(["a.example"]);
});

it("leaves out other sandboxes than the selected, reverse lookups, and names that aren't safe to print", () => {
  const { read, refuse } = watch(({ id }) => id === "web");
  refuse("db", "a.example");
  for (const name of ["7.2.0.192.in-addr.arpa", "\u001b[2J.example"]) refuse("web", name);
  expect(read(0).lines).toEqual([]);
  expect(read(400_000).goneDrops).toEqual([]);
});

it("keeps showing other sandboxes while one makes up names", () => {
  const { read, refuse } = watch();
  for (let number = 0; number < 1000; number++) refuse("web", `n${number}.example`);
  refuse("db", "a.example");
  const { lines, missed } = read(0);
  expect([lines.length, lines.at(-1), missed]).toEqual([51, "db a.example 1", 950]);
});
