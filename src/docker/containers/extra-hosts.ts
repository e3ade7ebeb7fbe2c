// The names that `docker run --add-host` and `extra_hosts` in Compose give a container. Docker writes them to the container's hosts file,
// so its programs don't ask a resolver for them, and a list of names has to learn their addresses from here.
import { formatAddress } from "../../net/address.ts";
import { tryParsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { ExtraHost } from "../../records/records.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";
import type { DockerSettings } from "../mirror/settings.ts";

/** Docker's word for the host's address on its network `bridge`, or for those in its setting host-gateway-ips. */
const HOST_GATEWAY = "host-gateway";

/** `given`: "registry.local:192.0.2.7", as in Docker's API. `ofBridge`: the host's addresses on the network `bridge`. */
export function extraHosts(given: readonly string[], settings: () => DockerSettings, ofBridge: readonly string[]): ExtraHost[] {
  const hosts = given.flatMap((text) => {
    const [, name, address] = /^([^:=]+)[:=]\[?([^\]]+)\]?$/.exec(text) ?? [];
    return name === undefined || address === undefined ? [] : { name, address };
  });
  if (!hosts.some(({ address }) => address === HOST_GATEWAY)) return hosts;
  const { hostGateways } = settings();
  const gateways = hostGateways.length > 0 ? hostGateways : ofBridge;
  return hosts.flatMap(({ name, address }) =>
    address === HOST_GATEWAY ? gateways.map((one) => ({ name, address: one })) : [{ name, address }],
  );
}

/** The host's addresses on one of Docker's bridges. */
export function bridgeGateways(bridge: NetworkAnswer | undefined): string[] {
  return (bridge?.IPAM?.Config ?? []).flatMap(({ Gateway, Subnet = "" }) => {
    if (Gateway) return bareAddress(Gateway);
    // Older Dockers leave it out until their first restart. They have then taken the subnet's first address.
    const subnet = tryParsePrefix(Subnet);
    return subnet?.family === 4 ? formatAddress({ family: 4, value: subnet.value + 1n }) : [];
  });
}
