// The dashboard for Grafana asks for metrics and labels that the daemon serves. test/nightly/grafana.test.ts has Prometheus answer.
import { expect, it } from "vitest";
import { metricsRegistry } from "../../../src/base/metrics.ts";
import { DASHBOARD, QUERIES } from "../../support/map/dashboard.ts";

const registry = metricsRegistry({
  stats: () => Promise.reject(new Error("nothing is scraped here")),
  services: async () => [],
  sizes: () => ({ networks: 0, sandboxes: 0, reclaimed: 0, waiting: 0 }),
});
const served = new Map(
  (registry.getMetricsAsArray() as unknown as { name: string; labelNames: string[] }[]).map(({ name, labelNames }) => [name, labelNames]),
);
/** Prometheus adds them. */
const ADDED = ["instance", "job"];

it("has a query in each panel but headings", () => {
  expect(QUERIES.length).toBeGreaterThan(15);
  expect(DASHBOARD.templating.list.map(({ definition }) => definition)).toContain("label_values(weft_sandboxes, instance)");
});

it.each(QUERIES)("asks for what there is: %s", (_, query) => {
  const names = [...query.matchAll(/\bweft_\w+/g)].map(([name]) => name);
  expect(names.length).toBeGreaterThan(0);
  expect(names.filter((name) => !served.has(name))).toEqual([]);
  const labels = [...query.matchAll(/\bby \(([^)]*)\)/g)].flatMap(([, list]) => list!.split(", "));
  const filters = [...query.matchAll(/(\w+)(?:=~|!~|!=|=)"/g)].map(([, label]) => label!);
  const known = [...ADDED, ...names.flatMap((name) => served.get(name)!)];
  expect([...labels, ...filters].filter((label) => !known.includes(label))).toEqual([]);
});
