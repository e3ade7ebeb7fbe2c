// How many addresses of a cluster's network are in use, as managers and workers count them, and when one counts as released.
import { afterEach, beforeEach, expect, it } from "vitest";
import { addressesOf, ClusterPools } from "../../../../src/cluster/member/pools.ts";
import type { NetworkAddress } from "../../../../src/cluster/protocol.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { bareAddress } from "../../../../src/net/text.ts";
import { endpointRow, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

const web = overlayRecord("web", ["10.1.0.0/24", "fd00:1::/64"]);
const any = { networkId: web.id, ipv4: null, ipv6: null };

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await TestCluster.found([web]);
});
afterEach(() => cluster.manager.close());

/** `stored`: what the host has itself. */
const usage = (replica: Replica, stored: readonly NetworkAddress[]) =>
  new ClusterPools({
    replica: () => replica,
    endpointsOf: (id) => [...replica.endpointsOf(id).values()],
    stored: () => stored,
    isConnected: () => true,
    call: () => Promise.reject(new Error("nothing is asked")),
    published: async () => {},
    failed: () => {},
  }).usage(web.id);

it("counts the same on a worker, which has no rows of addresses, as on the manager", async () => {
  const { node, link } = await cluster.join("b", 2);
  const [sandbox, service] = [await link.claim(any), await link.claim(any)];
  await link.publish({
    endpoints: [endpointRow(node, web, "one", sandbox.ipv4, sandbox.ipv6)],
    removed: [],
    complete: false,
    addresses: [],
  });
  const { replica } = cluster.manager;
  const rows = [...replica.rows()].filter(({ key }) => !/^(address|meta\/store)/.test(key));
  const copy = new Replica();
  copy.apply({ store: replica.store, revision: replica.revision, complete: true, rows, ring: null });
  const own = [sandbox, service].flatMap((claimed) => addressesOf(web.id, claimed));
  expect(usage(copy, own)).toEqual(usage(replica, own));
  expect(usage(copy, own)).toMatchObject({ "10.1.0.0/24": { ipsInUse: 4 } }); // with those of the subnet and of broadcasts
  expect(usage(copy, [])).toMatchObject({ "10.1.0.0/24": { ipsInUse: 3 } }); // another host doesn't know the service's
});

it("releases an endpoint's addresses only when the manager also knows that the endpoint is gone", async () => {
  const { node, link } = await cluster.join("b", 2);
  const claimed = await link.claim(any);
  const row = endpointRow(node, web, "one", claimed.ipv4, claimed.ipv6);
  await link.publish({ endpoints: [row], removed: [], complete: false, addresses: [] });
  let released: Promise<unknown> = Promise.resolve();
  const pools = new ClusterPools({
    ...{ replica: () => cluster.manager.replica, endpointsOf: () => [], stored: () => [], isConnected: () => true, failed: () => {} },
    call: (request) => {
      const answer = request(link);
      released = answer;
      return answer;
    },
    // The publication is slower than the release.
    published: async (networkId) => {
      await Promise.resolve();
      await released;
      await new Promise(setImmediate);
      await link.publish({ endpoints: [], removed: [{ networkId, id: row.id }], complete: false, addresses: [] });
    },
  });
  await pools.releaseAddresses(web.id, claimed);
  expect([...cluster.manager.replica.endpointsOf(web.id).keys()]).toEqual([]);
  expect([...cluster.manager.replica.addressesOf(web.id).keys()]).toEqual([]);
});

// Docker's own IPAM gives a restarted container the address that another has just left.
it.each(["ipv4", "ipv6"] as const)("claims an %s address whose release is still on its way to the manager", async (family) => {
  const { link } = await cluster.join("b", 2);
  const claimed = await link.claim(any);
  const claim: typeof link.claim = (request) => link.claim(request);
  const release: typeof link.release = async (addresses) => {
    await new Promise(setImmediate);
    await link.release(addresses);
  };
  const pools = new ClusterPools({
    ...{ replica: () => cluster.manager.replica, endpointsOf: () => [], stored: () => [], isConnected: () => true, failed: () => {} },
    call: (request) => request({ ...link, claim, release }),
    published: async () => {},
  });
  const wanted = { ipv4: null, ipv6: null, [family]: bareAddress(claimed[family]!) };
  const [, lease] = await Promise.all([pools.releaseAddresses(web.id, claimed), pools.requestAddresses(web.id, wanted)]);
  expect(lease[family]).toBe(claimed[family]);
  expect(cluster.manager.replica.addressesOf(web.id).has(wanted[family]!)).toBe(true);
});
