// The queries of packaging/grafana/weft.json.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string }[];
}

export const DASHBOARD: {
  readonly panels: readonly Panel[];
  readonly templating: { readonly list: readonly { readonly definition?: string }[] };
} = JSON.parse(readFileSync(join(ROOT, "packaging/grafana/weft.json"), "utf8"));

/** By the panel's title. */
export const QUERIES: readonly (readonly [title: string, query: string])[] = DASHBOARD.panels.flatMap(({ title, targets = [] }) =>
  targets.map(({ expr }) => [title, expr] as const),
);
