// The table in docs/metrics.md has exactly Weft's own metrics, with their types and labels. The page names prom-client's only by their prefixes.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { collectDefaultMetrics, Registry } from "prom-client";
import { expect, it } from "vitest";
import { metricsRegistry } from "../../../src/base/metrics.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { code, expectSections, table } from "../../support/manual/made-sections.ts";

const registry = metricsRegistry({
  stats: () => Promise.reject(new Error("nothing is scraped here")),
  services: async () => [],
  sizes: () => ({ networks: 0, sandboxes: 0, reclaimed: 0, waiting: 0 }),
});

/** prom-client's types leave the labels out. */
const served = registry.getMetricsAsArray() as unknown as { name: string; type: string; help: string; labelNames: string[] }[];

const defaults = new Registry();
collectDefaultMetrics({ register: defaults, prefix: "weft_" });
const defaultNames = defaults.getMetricsAsArray().map(({ name }) => name);
const own = served.filter(({ name }) => !defaultNames.includes(name));

const page = readFileSync(join(ROOT, "docs/metrics.md"), "utf8");

it("docs/metrics.md lists each of Weft's metrics with its type and labels", () => {
  expect(own.length).toBeGreaterThan(20);
  const rows = own.map(({ name, type, labelNames, help }) => [code(name), type, labelNames.map(code).join(", "), help]);
  return expectSections("docs/metrics.md", "src/base/metrics.ts", "test/unit/base/metrics-docs.test.ts", {
    metrics: table(["metric", "type", "labels", "meaning"], rows),
  });
});

it("docs/metrics.md names the prefixes of prom-client's metrics", () => {
  const prefixes = new Set(defaultNames.map((name) => name.match(/^weft_[a-z]+_/)![0]));
  expect([...prefixes].filter((prefix) => !page.includes(`\`${prefix}*\``))).toEqual([]);
});

it("the alerts in docs/metrics.md ask for metrics that the daemon serves", () => {
  const asked = [...page.matchAll(/^ +expr: .*$/gm)].flatMap(([line]) => line.match(/\bweft_\w+/g) ?? []);
  expect(asked.length).toBeGreaterThan(5);
  expect(asked.filter((name) => !served.some((one) => one.name === name))).toEqual([]);
});
