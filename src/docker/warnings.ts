// What doesn't work for Docker's networks and containers, for `weft status` and `inspect`.

import { subnetForIpv6 } from "../controller/plan/service-ports.ts";
import { DRIVER_OPTION, LIMIT_OPTIONS } from "../controller/views/engine-options.ts";
import { KNOWN_LABELS } from "../controller/views/label-warnings.ts";
import { command, type Diagnostic, diagnostic, option, remedy } from "../diagnostics/diagnostic.ts";
import { recreateNetwork } from "../diagnostics/recreate.ts";
import { allowlistWords } from "../policy/words.ts";
import type { Labels } from "../projects/labels.ts";
import { beforeValue, meantLabel, misspeltLists } from "../records/label-spelling.ts";
import { ID_LABEL, isMeantAsId } from "../records/project-ids.ts";
import type { SandboxRecord } from "../records/records.ts";
import { EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import type { Compared } from "./containers/comparison.ts";
import { type DockerContext, networkOf } from "./host.ts";
import { type NetworkAnswer, nameOf } from "./mirror/answers.ts";
import { GATEWAY_BRIDGE } from "./mirror/files/container.ts";
import { CREATED_LABEL } from "./networks/shared-networks.ts";
import { GATEWAY_OPTION, idleEndpointOptions, idleNetworkOptions } from "./protocol/options.ts";
import type { DockerEndpoint } from "./records.ts";

type Known = Pick<DockerContext, "host" | "records" | "networkName">;

const DOCKERS_BRIDGE = option(GATEWAY_OPTION, "false");

/** Says why Weft isn't the container's gateway, or why Docker doesn't show its ports. */
function ofPaths({ records }: Known, { name, namespacePath }: SandboxRecord): Diagnostic[] {
  const [warn, restart] = [diagnostic("container-gateway", name), command(`docker restart ${name}`)];
  const shared = `container ${name} sends its traffic through Docker's bridge ${GATEWAY_BRIDGE}, past Weft's rules`;
  const byCause = new Map<string, Diagnostic>();
  for (const [, { path, whyPath, pathRemedy }] of records.endpointsIn(namespacePath)) {
    if (whyPath === undefined) continue;
    const effect = path === "shared" ? shared : `\`docker ps\` doesn't show the ports of container ${name}`;
    const cause = pathRemedy === undefined ? whyPath : `${whyPath}: ${pathRemedy}`;
    byCause.set(`${path} ${whyPath}`, warn`${effect}, because ${cause}. ${remedy`Once that is solved, run ${restart}`}`);
  }
  return [...byCause.values()];
}

export function containerWarnings(options: Known, sandbox: SandboxRecord): Diagnostic[] {
  const { id, name, engine, labels, namespacePath, foreign = [] } = sandbox;
  if (engine !== "docker") return [];
  const { host, records, networkName } = options;
  const endpoints = records.endpointsIn(namespacePath).map(([, endpoint]) => endpoint);
  const warnings = ofPaths(options, sandbox);
  const idle = diagnostic("container-ports-idle", name);
  const dead = `the published ports of container ${name} have no effect, because`;
  const isInternal = ({ networkId }: DockerEndpoint): boolean =>
    Boolean(records.network(networkId)?.isInternal || networkOf(host, records.network(networkId)?.network)?.internal);
  const isShut = endpoints.every(isInternal) && sandbox.ports.length === 0 && foreign.every((one) => one.defaultRoutes.length === 0);
  if (isShut && endpoints.some(({ hasIdlePorts }) => hasIdlePorts))
    warnings.push(
      idle`${dead} all its networks are internal: ${remedy`add a second network that isn't internal, which also lets it connect to the outside`}`,
    );
  for (const { networkId } of endpoints.filter((one) => one.hasIdlePorts && !isInternal(one)))
    warnings.push(
      idle`${dead} its gateway is the router of network ${networkName(networkId)}: ${remedy`connect to its own address there. A macvlan network with ${DOCKERS_BRIDGE} opens the ports, but not for other machines in its subnet, because replies to them bypass this host`}`,
    );
  const [address, warn] = [labels[EGRESS_ADDRESS_LABEL], diagnostic("egress-address-idle", name)];
  if (foreign.some(({ defaultRoutes }) => defaultRoutes.includes(4)) && host.engines.withEgressAddress().some((one) => one.id === id))
    warnings.push(
      warn`${EGRESS_ADDRESS_LABEL} has no effect on container ${name}, because its default route isn't on a Weft network${address === undefined ? "" : `, so its source address isn't ${address}`}: ${remedy`give the Weft network the highest gw_priority, and restart the container`}`,
    );
  // Docker only tells of labels once the program runs.
  else if (address !== undefined && endpoints.every((one) => one.egressAddress === undefined))
    warnings.push(
      warn`the first connections of container ${name} after each start might not use the source address ${address}: ${remedy`replace the label with \`driver_opts: { ${EGRESS_ADDRESS_LABEL}: "${address}" }\` on the network in its Compose service, or with driver-opt=${EGRESS_ADDRESS_LABEL}=${address} in --network`}`,
    );
  return warnings;
}

export function networkWarnings({ host, records, networkName }: Known): Diagnostic[] {
  const warnings: Diagnostic[] = [];
  for (const [id, { network, whyBridge, lacksIpv6, leavesByLan, isRemoved }] of records.networks) {
    if (isRemoved) continue;
    const name = networkName(id);
    const [refused, ignored] = [diagnostic("overlay-refused", name), diagnostic("docker-option-ignored", name)];
    const outdated = diagnostic("macvlan-outdated", name);
    if (whyBridge !== undefined)
      warnings.push(
        refused`Docker's network ${name} is a bridge on this host instead of an overlay, so other hosts can't reach its containers or answer for their domains: ${whyBridge}. ${remedy`To keep the bridge, create it with ${option(DRIVER_OPTION, "bridge")}`}`,
      );
    if (lacksIpv6)
      warnings.push(
        ignored`Docker's network ${name} has no IPv6, because Docker ignores enable_ipv6 as a driver option, and applies enable_ipv6 in its default-network-opts only to its own bridges: ${remedy`recreate the network with ${option("ipv6")}. ${subnetForIpv6(id)}`}`,
      );
    const own = leavesByLan === null ? networkOf(host, network) : undefined;
    if (own?.driver === "macvlan" && !own.internal)
      warnings.push(
        outdated`containers on Docker's network ${name} send their egress through this host, bypassing their VLAN and its router: ${remedy`${recreateNetwork(name)}; to keep their published ports for clients outside its subnet, add ${DOCKERS_BRIDGE}`}`,
      );
  }
  return warnings;
}

/** Reports whether Weft closes all containers on the network instead of applying its lists. Their own warnings say so. */
function isClosed({ docker, records }: DockerContext, { Id, Name }: NetworkAnswer): boolean {
  const members = docker.snapshot?.containers.filter((one) => docker.networksOf(one).includes(Id)) ?? [];
  return members.length > 0 && members.every((one) => records.closures.get(one.Id)?.lists.some(({ network }) => network === Name));
}

/** Names the labels and options of Docker's networks that are meant for Weft, but have no effect. */
export const idleNetworkSettings = (context: DockerContext): Diagnostic[] =>
  (context.docker.snapshot?.networks ?? []).flatMap((network) => {
    const { host, records, driver } = context;
    const applied = networkOf(host, records.network(network.Id)?.network)?.options ?? {};
    const plain = (text: string): string => allowlistWords(text).join().toLowerCase();
    const isApplied = (key: string, text: string): boolean => key in applied && plain(applied[key]!) === plain(text);
    const isIdle = ([key, text]: [string, string]): boolean =>
      !LIMIT_OPTIONS.includes(key) || !(isApplied(key, text) || isClosed(context, network));
    const idle = (given: Labels | null | undefined): Labels => Object.fromEntries(Object.entries(given ?? {}).filter(isIdle));
    const rest = { ...network, Labels: idle(network.Labels), Options: idle(network.Options) };
    return [...networkLabelWarnings(rest, driver), ...networkOptionWarnings(rest, driver)];
  });

export const networkLabelWarnings = ({ Name, Driver, Labels, Options }: NetworkAnswer, driver: string): Diagnostic[] =>
  Object.entries(Labels ?? {}).flatMap(([key, text]) => {
    if (key === CREATED_LABEL || key === ID_LABEL) return [];
    if (isMeantAsId(key)) {
      const warn = diagnostic("network-label-idle", Name, { isUrgent: true });
      return warn`the label ${key} of Docker's network ${Name} doesn't give its project an id: ${remedy`rename it to ${ID_LABEL}, and ${recreateNetwork(Name)}`}`;
    }
    const found = meantLabel(key, text, [...LIMIT_OPTIONS, DRIVER_OPTION, ...KNOWN_LABELS]);
    if (found === null || (Driver === driver && Options?.[key] === text)) return [];
    const meant = found.meant ?? found.shown.replace(/[: ].*/, "");
    const effect = LIMIT_OPTIONS.includes(meant) ? "doesn't limit its containers" : "has no effect";
    const advice = KNOWN_LABELS.includes(meant)
      ? remedy`move it to a container`
      : remedy`replace it with ${option(meant, found.value ?? "VALUE")}${Driver === driver ? "" : `, use the driver ${driver}`}, and ${recreateNetwork(Name)}`;
    return diagnostic("network-label-idle", Name)`the label ${found.shown} of Docker's network ${Name} ${effect}: ${advice}`;
  });

/** Docker's own drivers ignore options that they don't know. A swarm's plugin has a tag, and its template network the driver "null". */
export function networkOptionWarnings({ Name, Driver, Options }: NetworkAnswer, driver: string): Diagnostic[] {
  const keys = [...LIMIT_OPTIONS.filter((key) => key in (Options ?? {})), ...misspeltLists(Options ?? {}).map(({ shown }) => shown)];
  if (keys.length === 0 || [driver, "null"].includes(Driver.replace(/:.*/, ""))) return [];
  const warn = diagnostic("network-label-idle", Name);
  return [
    warn`the option ${keys.join(" and ")} of Docker's network ${Name} doesn't limit its containers, because it has the driver ${Driver}: ${remedy`set \`driver: ${driver}\`, and ${recreateNetwork(Name)}`}`,
  ];
}

/** Names the `driver_opts` that Weft ignores, of its networks and of the containers on them. Their values may be secrets. */
export function unknownOptionWarnings({ docker, records }: DockerContext, containers: readonly Compared[]): Diagnostic[] {
  const shown = (keys: readonly string[]): string => keys.map((key) => JSON.stringify(beforeValue(key))).join(" and ");
  const networks = docker.snapshot?.networks.filter(({ Id }) => records.network(Id) !== undefined) ?? [];
  return networks.flatMap(({ Name, Options }) => {
    const warn = diagnostic("network-option-unknown", Name);
    const ofContainers = containers.flatMap(({ container, described }) => {
      const keys = idleEndpointOptions(described?.NetworkSettings?.Networks?.[Name]?.DriverOpts);
      if (keys.length === 0) return [];
      const advice = remedy`remove it from the container's driver_opts, and recreate the container`;
      return warn`Weft ignores the unknown option ${shown(keys)} of container ${nameOf(container)} on network ${Name}: ${advice}`;
    });
    const keys = idleNetworkOptions(Options);
    if (keys.length === 0) return ofContainers;
    const advice = remedy`remove it, and ${recreateNetwork(Name)}`;
    return [warn`Weft ignores the unknown option ${shown(keys)} of Docker's network ${Name}: ${advice}`, ...ofContainers];
  });
}
