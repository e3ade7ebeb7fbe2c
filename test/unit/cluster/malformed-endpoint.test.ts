// An endpoint that can't be read, as another version or a backup that was edited by hand may bring it: the manager refuses it, hosts leave it out and
// say so, and all others go on.
import { expect, it } from "vitest";
import { type EndpointRow, endpointKey, type NodeRow } from "../../../src/cluster/rows.ts";
import { unreadableRows } from "../../../src/cluster/status.ts";
import type { ClusterView } from "../../../src/cluster/view.ts";
import type { Json } from "../../../src/store/store.ts";
import { sentences } from "../../support/diagnostics.ts";
import { endpointRow, overlayRecord, TestCluster } from "../../support/fakes/cluster.ts";
import { startController } from "../../support/fakes/controller.ts";

const web = { ...overlayRecord("web", ["10.1.0.0/24"]), cluster: true, options: { encrypted: "false" } };
const b = { id: "b", name: "b", number: 2, addresses: ["192.0.2.2"], vxlanPort: 4789, joinedAt: "" } as unknown as NodeRow;
const row = (n: number, ipv4 = `10.1.0.${n}/24`): EndpointRow => ({
  ...endpointRow(b, web, `${n}`, ipv4, null),
  mac: `02:42:0a:01:00:0${n}`,
});

it("is refused by the manager, which stores the others", async () => {
  const cluster = await TestCluster.found([web]);
  const { node, link } = await cluster.join("b", 2);
  const { replica } = cluster.manager;
  const wrong = [{ ipv4: "10.1.0.9" }, { ipv4: "fd00::9/64" }, { mac: "no MAC" }, { linkLocal: ["nonsense"] }];
  const good = endpointRow(node, web, "good", "10.1.0.8/24", null);
  const endpoints = [...wrong.map((change, n) => ({ ...endpointRow(node, web, `wrong${n}`, null, null), ...change })), good];
  await expect(link.publish({ endpoints, removed: [], complete: false, addresses: [] })).rejects.toMatchObject({
    code: "INVALID_ARGUMENT",
    message: expect.stringMatching(/wrong0 can't be read \(ipv4: an IPv4 address with prefix length\).*wrong1.*wrong2.*MAC.*wrong3/),
  });
  expect([...replica.endpointsOf(web.id).values()]).toEqual([good]);
  // One that is stored is named to the operator, with its host.
  const stored = { ...good, ipv4: "10.1.0.8" } as unknown as Json;
  await cluster.options.store.commit({ puts: [{ key: endpointKey(web.id, good.id), value: stored }] });
  expect(replica.endpointsOf(web.id).size).toBe(0);
  expect(sentences(unreadableRows(replica))).toEqual([expect.stringMatching(/^endpoint good of host b is ignored, .*connect its sandbox/)]);
  await cluster.manager.close();
});

it.each(["10.1.0.9", "nonsense/24"])("%s hides no other endpoint, and the next start works", async (text) => {
  const rows: EndpointRow[] = [row(1)];
  const view: Partial<ClusterView> = {
    ...{ self: { id: "a", isManager: false }, generation: 0, node: (id) => (id === "b" ? b : undefined), distances: () => new Map() },
    ...{ membersOf: () => [], endpointsOf: () => rows, otherNodes: () => [b], whyNoManager: () => "a worker", isGone: () => false },
    ...{ networks: () => [web], services: () => [], nodesOn: () => [b] },
  };
  const options = { cluster: view as ClusterView };
  const { controller, datapath, store, namespaces } = await startController({ options });
  await controller.clusterHost.follow();
  const added = [row(2, text), row(3)];
  rows.push(...added);
  const endpoints = added.map((after) => ({ before: null, after }));
  controller.clusterHost.changed({ nodes: new Map(), networks: new Map(), services: new Map(), endpoints } as never);
  await controller.clusterHost.follow();
  expect(datapath.declared.has(`remote/${added[1]!.id}`)).toBe(true);
  await (await startController({ store, namespaces, options })).controller.restore();
});
