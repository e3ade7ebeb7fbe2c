// The services and networks of the Compose project shop, as the daemon describes them to `weft policy suggest` and `check`.
import type { LayoutNetwork, LayoutService } from "../../../src/controller/state/engines.ts";

export const service = (name: string, more: Partial<LayoutService> = {}): LayoutService => ({
  name,
  aliases: [],
  addresses: [],
  composeVersion: "2.40.3",
  networkMode: "",
  sharesWith: "",
  networks: ["shop_default"],
  lists: [],
  extraHosts: {},
  dnsServers: [],
  audited: false,
  hasData: false,
  hasOlderRules: false,
  netAdmin: false,
  hostAccess: "",
  hasPorts: false,
  preferredNetwork: "",
  ...more,
});

export const network = (name: string, key: string, more: Partial<LayoutNetwork> = {}): LayoutNetwork => ({
  name,
  key,
  project: key && "shop",
  driver: "bridge",
  internal: false,
  shared: key === "",
  options: {},
  ipv6: false,
  ipamDriver: "default",
  pools: [],
  ...more,
});
