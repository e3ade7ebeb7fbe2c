// What a host says of itself when another one has the name of its settings.
import { beforeAll, expect, it } from "vitest";
import { nameWarnings } from "../../../src/cluster/status.ts";
import { sentences } from "../../support/diagnostics.ts";
import { TestCluster } from "../../support/fakes/cluster.ts";

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.found();
  await cluster.join("b", 2);
});

it("warns of a name only if another host has it", () => {
  const { replica } = cluster.manager;
  const warnings = (name: string) => sentences(nameWarnings(replica, cluster.first.id, name));
  expect(warnings("a")).toEqual([]);
  expect(warnings("c")).toEqual([]);
  expect(warnings("b")).toEqual([expect.stringMatching(/^this host is named a in the cluster, because another host is named b: set /)]);
  expect(nameWarnings(replica, "unknown", "b")).toEqual([]);
});
