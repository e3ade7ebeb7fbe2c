// Compares the networks that a container is on, and its settings there, with the files.
import { canonicalAddress } from "../../../net/address.ts";
import { type Config, dockerName, type EndpointConfig, isWeftKey, networkKeysOf, type ServiceConfig } from "../config.ts";
import { type Container, composeLabel, type Endpoint, type Labels, nameOf, networksOf, projectOf, serviceOf } from "../docker.ts";
import type { Finding } from "./finding.ts";

/** `priority` only orders the networks of a container. */
const COMPARED = ["aliases", "ipv4_address", "ipv6_address", "driver_opts", "gw_priority", "priority"];

const networkName = (config: Config, container: Container, key: string): string =>
  dockerName(projectOf(container), key, config.networks?.[key]);

/** Compose's hash has a network's key, but not its `name:`. */
export function lackingNetworks(config: Config, container: Container): Finding[] {
  return networkKeysOf(config.services[serviceOf(container)]!)
    .map((key) => networkName(config, container, key))
    .filter((name) => !networksOf(container).includes(name))
    .map((name) => ({ kind: "settings", what: `the files put it on the network ${name}, but it isn't there` }));
}

/** The aliases that Compose or Docker gives without a setting. */
function usualAliases(container: Container): unknown[] {
  const parts = [projectOf(container), serviceOf(container), composeLabel(container, "container-number")];
  return [serviceOf(container), nameOf(container), parts.join("-"), parts.join("_"), container.Config.Hostname];
}

function differingKeys(given: EndpointConfig & Readonly<Record<string, unknown>>, endpoint: Endpoint, container: Container): string[] {
  const aliases = (all: readonly string[] | null | undefined): string =>
    String([...new Set(all)].filter((one) => !usualAliases(container).includes(one) && !/^[0-9a-f]{12}$/.test(one)).sort());
  const address = (text: string | undefined): string => (text ? canonicalAddress(text) : "");
  const options = (all: Labels | null | undefined): string =>
    String(
      Object.entries(all ?? {})
        .filter(([key]) => !isWeftKey(key))
        .sort(),
    );
  const areEqual = {
    aliases: aliases(given.aliases) === aliases(endpoint.Aliases),
    ipv4_address: address(given.ipv4_address) === address(endpoint.IPAMConfig?.IPv4Address),
    ipv6_address: address(given.ipv6_address) === address(endpoint.IPAMConfig?.IPv6Address),
    driver_opts: options(given.driver_opts) === options(endpoint.DriverOpts),
    gw_priority: (given.gw_priority ?? 0) === (endpoint.GwPriority ?? 0),
  };
  return Object.entries(areEqual).flatMap(([key, isEqual]) => (isEqual ? [] : key));
}

export function endpointFindings(config: Config, service: ServiceConfig, container: Container): Finding[] {
  return Object.entries(service.networks ?? {}).flatMap(([key, given]): Finding[] => {
    const name = networkName(config, container, key);
    const endpoint = container.NetworkSettings.Networks?.[name];
    const differing = endpoint === undefined ? [] : differingKeys({ ...given }, endpoint, container);
    const unknown = Object.keys(given ?? {}).filter((one) => !COMPARED.includes(one));
    return [
      ...differing.map((one): Finding => ({ kind: "settings", what: `it has other \`${one}\` on the network ${name} than in the files` })),
      ...unknown.map(
        (one): Finding => ({ kind: "unknown", what: `Weft can't compare its \`${one}\` on the network ${name} with the files` }),
      ),
    ];
  });
}
