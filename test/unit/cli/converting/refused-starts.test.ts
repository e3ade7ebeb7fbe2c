// Converting refuses beforehand what the daemon would refuse to start, and nothing else.
import { expect, it } from "vitest";
import type { Network, Service } from "../../../../src/cli/allowlists/project.ts";
import type { NetworkConfig } from "../../../../src/cli/compose/config.ts";
import type { Labels } from "../../../../src/cli/compose/docker.ts";
import { requireAcceptedStarts } from "../../../../src/cli/converting/refused-starts.ts";
import type { Request } from "../../../../src/cli/converting/request.ts";
import type { Scope } from "../../../../src/cli/converting/scope.ts";
import { container } from "../../../support/converting/answers.ts";

/** The project shop, with the service vpn on the network that is converted. */
interface Case {
  readonly labels?: Labels;
  /** Those of its container, if they differ. */
  readonly running?: Labels;
  readonly service?: Partial<Service>;
  readonly sidecar?: Partial<Service>;
  readonly network?: NetworkConfig;
  /** A second network, which stays as it is. */
  readonly other?: Partial<Network>;
  readonly driver?: string;
  readonly status?: string;
  readonly trustsContainers?: boolean;
}

const LIST = { "weft.egress": "internet" };
const ADMIN = { netAdmin: true, hasPorts: true };
const VPN: Case = { labels: LIST, service: ADMIN };

function convert({ labels = {}, running = labels, service, sidecar, network = {}, other, ...rest }: Case): Promise<void> {
  const { driver = "weft", status = "running", trustsContainers = false } = rest;
  const networks = [{ name: "shop_default" }, ...(other ? [{ name: "other", ...other }] : [])];
  const layout = {
    trustsContainers,
    networks: networks.map((one) => ({ driver: "bridge", internal: false, options: {}, ...one })),
    services: [
      { name: "shop/vpn", networks: networks.map(({ name }) => name), ...service },
      { name: "shop/client", networks: [], sharesWith: "shop/vpn", ...sidecar },
    ],
  };
  const request = { project: { name: "shop" }, facts: { layout, sleepers: new Map() }, docker: { image: async () => null } };
  const plain = container("vpn", { status });
  const vpn = { ...plain, Config: { ...plain.Config, Labels: { ...plain.Config.Labels, ...running } } };
  const scope = { networks: [{ key: "default", name: "shop_default", to: { driver } }], containers: [vpn], unstarted: [] };
  const config = { services: { vpn: { labels } }, networks: { default: network } };
  return requireAcceptedStarts(request as unknown as Request, config, scope as unknown as Scope);
}

it.each<[string, Case, RegExp]>([
  ["NET_ADMIN with ports", VPN, /NET_ADMIN.*network default .*\n {2}driver_opts: \{ weft.gateway: "true" \}$/s],
  ["a sidecar's NET_ADMIN", { labels: LIST, service: { hasPorts: true }, sidecar: { netAdmin: true } }, /weft.gateway/],
  ["NET_ADMIN on Docker's bridge", { ...VPN, other: {} }, /Take shop\/vpn off the network other/],
  ["a list beside macvlan", { labels: LIST, other: { driver: "macvlan" } }, /Docker's macvlan network other/],
  ["a list beside ipvlan", { labels: { "weft.ingress": "none" }, other: { driver: "ipvlan" } }, /Docker's ipvlan network other/],
  ["a list whose only way out is Docker's", { labels: LIST, network: { internal: true }, other: {} }, /its only way out/],
  ["a time without a unit", { labels: { "weft.sleep": "600" } }, /needs a unit.*600s/s],
  ["an invalid list", { labels: { "weft.egress": "db:99999" } }, /is invalid .*service vpn: weft.egress/],
  ["an empty list", { labels: { "weft.egress": "" } }, /write none/],
  ["a misspelt list", { labels: { "weft.egres": "none" } }, /write weft.egress/],
  ["an invalid list of the network", { network: { driver_opts: { "weft.ingress": "db:99999" } } }, /network shop_default: weft.ingress/],
  ["an invalid weft.audit", { labels: { ...LIST, "weft.audit": "yes" } }, /write true or false/],
  ["an older service with a new list", { labels: LIST, running: {}, service: { ...ADMIN, hasOlderRules: true } }, /weft.gateway/],
])("refuses %s", async (_, given, expected) => {
  const converting = convert(given);
  await expect(converting).rejects.toThrow(/^project shop stays as it is/);
  await expect(converting).rejects.toThrow(expected);
});

it.each<[string, Case]>([
  ["weft.gateway", { ...VPN, network: { driver_opts: { "weft.gateway": "true" } } }],
  ["weft.gateway on another network", { ...VPN, other: { driver: "weft", options: { "weft.gateway": "true" } } }],
  ["a network with a list", { ...VPN, network: { driver_opts: LIST } }],
  ["weft.audit", { ...VPN, labels: { ...LIST, "weft.audit": "true" } }],
  ["datapath.trustContainers", { ...VPN, trustsContainers: true }],
  ["NET_ADMIN without ports", { ...VPN, service: { netAdmin: true } }],
  ["NET_ADMIN without a list", { service: ADMIN }],
  ["a list beside Docker's bridge", { labels: LIST, other: {} }],
  ["a list beside an internal macvlan", { labels: LIST, other: { driver: "macvlan", internal: true } }],
  ["a time with a unit", { labels: { "weft.sleep": "600s" } }],
  ["a stopped service", { ...VPN, status: "exited" }],
  ["going back to the bridge", { ...VPN, driver: "bridge" }],
  ["an unchanged older service", { labels: { ...LIST, "weft.sleep": "600" }, service: { ...ADMIN, hasOlderRules: true } }],
])("accepts %s", async (_, given) => {
  await expect(convert(given)).resolves.toBeUndefined();
});
