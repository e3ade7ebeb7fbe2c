// Which other hosts get smaller packets than this host's link carries.
import { expect, it } from "vitest";
import type { NodeRow } from "../../../../../src/cluster/rows.ts";
import type { ClusterView } from "../../../../../src/cluster/view.ts";
import { HostPaths } from "../../../../../src/controller/upkeep/cluster/paths.ts";

it("keeps jumbo frames inside a private network", async () => {
  const host = (number: number, rest: Partial<NodeRow> = {}) => ({
    ...{ id: `${number}`, number, addresses: [`172.31.0.${number}`], vxlanPort: 4789, clusterPort: 7946 },
    ...{ mtuBytes: 9001, ...rest },
  });
  const remote = { isRoaming: true, isRemote: true, public: { address: "198.51.100.130", clusterPort: 7946, espPort: 4500 } } as const;
  const [self, ...others] = [host(1), host(2), host(3, remote), host(4, { ...remote, mtuBytes: 1420 })];
  const cluster = { self: { id: "1" }, node: () => self, otherNodes: () => others } as unknown as ClusterView;
  const declared: unknown[] = [];
  const datapath = { declare: async (_: string, declaration: unknown) => void declared.push(declaration) };
  await new HostPaths({ cluster, datapath, underlay: { mtuBytes: 9001 } } as never).follow(cluster);
  const paths = [
    { address: "240.0.0.3", port: 4789, mtuBytes: 1460 },
    { address: "240.0.0.4", port: 4789, mtuBytes: 1420 },
  ];
  expect(declared).toEqual([{ paths }]);
});
