// Which labels of sandboxes other hosts get to know.
import { expect, it } from "vitest";
import { toldLabels } from "../../../src/policy/stations.ts";
import { type LabelExpression, OPERATORS, type PolicyRecord } from "../../../src/records/policies.ts";

const policy = (rest: Partial<PolicyRecord>): PolicyRecord => ({ name: "p", createdAt: "", subject: {}, ...rest });

it("are those that policies ask for, and no others", () => {
  const policies = [
    policy({ subject: { labels: { app: "db" } } }),
    policy({
      ingress: [
        {
          peers: [
            {
              kind: "sandboxes",
              selector: { expressions: [{ key: "tier", operator: "Exists", values: [] }] },
              networks: { labels: { team: "a" } },
            },
          ],
          ports: [],
        },
      ],
    }),
  ];
  // Networks have labels of their own.
  expect(toldLabels(policies, { app: "web", password: "42", team: "a" })).toEqual({ app: "web" });
  expect(toldLabels(policies, Object.create(null, { app: { value: "db", enumerable: true } }))).toEqual({ app: "db" });
  expect(toldLabels([], { app: "web" })).toBeUndefined();
});

it("include a missing label only if a policy can select a sandbox for lacking it", () => {
  const asking = (operator: LabelExpression["operator"]) => [policy({ subject: { expressions: [{ key: "tier", operator, values: [] }] } })];
  expect(OPERATORS.map((operator) => [operator, toldLabels(asking(operator), {})])).toEqual([
    ["In", undefined],
    ["NotIn", { tier: null }],
    ["Exists", undefined],
    ["DoesNotExist", { tier: null }],
  ]);
});
