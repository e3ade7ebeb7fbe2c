// What a conversion will do, for the user to confirm.
import { basename } from "node:path";
import { someOf } from "../../base/text.ts";
import { type Drivers, isWeftKey, networksIn, weftSettingsOf } from "./config.ts";
import type { DaemonFacts } from "./daemon.ts";
import { nameOf } from "./docker.ts";
import { COPIES, MASQUERADE } from "./override.ts";
import { type Side, servicesOf } from "./plan.ts";
import type { Prepared } from "./prepare.ts";
import { heldLines, recreatingLines } from "./refusal.ts";

/** Also the result, for --format. */
export interface Preview {
  readonly Project: string;
  /** The file that changes. Empty: none does. */
  readonly File: string;
  readonly Networks: readonly { readonly Name: string; readonly From: string; readonly To: string }[];
  /** The services whose containers are recreated. */
  readonly Services: readonly string[];
  /** Those among them that stay stopped. */
  readonly Stopped: readonly string[];
  /** What only Weft provides, and ends with going back. */
  readonly Ending: readonly string[];
  readonly Notes: readonly string[];
}

const driversText = ({ driver, ipam }: Drivers): string => (ipam === "weft" ? `${driver} for the cluster` : driver);

const WHY_SET: Readonly<Record<string, string>> = {
  [MASQUERADE]: "so that other projects still reach the ports of a container that may route through a VPN",
  [COPIES]: "so that its data has one owner",
};

/** What labels and options provide, if the daemon doesn't list it. */
const PROVIDED: Readonly<Record<string, string>> = {
  "weft.egress": "its allowlist for outbound traffic",
  "weft.ingress": "its allowlist for clients",
  "weft.gateway": "the host's firewall for its published ports",
  "weft.bandwidth": "its rate limit",
  "weft.egress-address": "its outbound source address",
  "weft.sleep": "its scale to zero",
  "weft.advertise": "its mDNS name",
};

/** The keys of Weft's labels and options, for each service and network that changes. */
function weftKeys({ config, plan }: Prepared): [owner: string, keys: string[]][] {
  const ofServices = servicesOf(plan.containers).map((name) => [name, weftSettingsOf(config.services[name]!)] as const);
  const ofNetworks = plan.networks.map(({ key, name }) => [name, networksIn(config).get(key)?.driver_opts ?? {}] as const);
  return [...ofServices, ...ofNetworks].map(([owner, settings]) => [owner, Object.keys(settings).filter(isWeftKey)]);
}

function ending(prepared: Prepared, { domains, loginFor, balancedPorts, policies, hosts }: DaemonFacts): string[] {
  const inFiles = weftKeys(prepared).flatMap(([owner, keys]) => {
    const endpoints = prepared.plan.containers.flatMap(({ service, endpoints }) => (service === owner ? Object.keys(endpoints) : []));
    const staying = prepared.scope?.external.filter((name) => endpoints.includes(name)) ?? [];
    const exception = staying.length > 0 ? `, except for its traffic on ${staying.join(" and ")}` : "";
    return keys.flatMap((key) => (PROVIDED[key] ? `${owner}: ${PROVIDED[key]}${exception}` : []));
  });
  return [
    ...domains.map((name) => `the domain ${name}, with its HTTPS, passwords and access rules`),
    ...loginFor.map((name) => `the login for ${name}, which then refuses every request that needs a login`),
    ...balancedPorts.map((port) => `the load-balanced port ${port}`),
    ...inFiles,
    ...(policies > 0 ? [`${policies} ${policies === 1 ? "policy" : "policies"} of its networks`] : []),
    ...(hosts.length > 0 ? [`its connections to and from ${someOf(hosts)}`] : []),
  ];
}

/** Says which stopped containers of others need more than `docker start` afterwards. */
export function strandedLines({ scope }: Prepared): string[] {
  if (scope === null || scope.stranded.length === 0) return [];
  const names = scope.stranded.map(nameOf).join(", ");
  return [`These containers refer to the old network or container by id, so recreate them: ${names}`, ...recreatingLines(scope.stranded)];
}

/** On a cluster's network, each host has a gateway address of its own. */
function clusterNotes({ config, plan }: Prepared): string[] {
  return plan.networks.flatMap(({ key, name, to, subnets }) => {
    if (to.ipam !== "weft" || subnets.length === 0) return [];
    const isDeclared = (networksIn(config).get(key)?.ipam?.config ?? []).length > 0;
    if (!isDeclared) return `The network ${name} gets a subnet from the cluster, instead of ${subnets.join(" and ")}.`;
    return `This host gets another address on ${name} than the gateway's. Containers that call it there need \`host-gateway\` in extra_hosts.`;
  });
}

/** Says what each side loses when this host goes back to Docker's bridge. The others stay on Weft, and keep getting visitors. */
export function otherHostsLines(project: string, { hosts, remoteData, ownsData, maySleep }: DaemonFacts): string[] {
  const lostHere = remoteData.map(
    ({ service, host }) =>
      `This host's containers lose ${service}, whose data is on ${host}. If you start ${service} here, it doesn't have that data.`,
  );
  if (hosts.length === 0 || (remoteData.length > 0 && !ownsData)) return lostHere;
  const stopping = `docker compose stop${maySleep ? ` && weft project stop ${project}` : ""}`;
  const lostThere =
    `The project also has containers on ${someOf(hosts)}, which lose those on this host, including any database. ` +
    `Visitors still reach them. Unless they can do without this host, run \`${stopping}\` there.`;
  return [...lostHere, lostThere];
}

function notes(prepared: Prepared): string[] {
  const { compose, plan, scope, settings } = prepared;
  if (scope === null) return ["An earlier run was interrupted. This one finishes the job."];
  const isAdded = (key: string, owner: string): boolean => settings.some(([path]) => path.at(-1) === key && path[1] === owner);
  const waiting = weftKeys(prepared).flatMap(([owner, all]) => {
    const keys = all.filter((key) => key !== MASQUERADE && !isAdded(key, owner));
    return keys.length > 0 ? `${owner} (${keys.join(", ")})` : [];
  });
  const isFirstTime = plan.networks.some(({ from }) => from.driver === "bridge");
  const file = basename(plan.files.at(-1)!);
  return [
    ...settings.map(
      ([path, value]) =>
        `The ${path[0] === "networks" ? "network" : "service"} ${path[1]} gets ${path.at(-1)}: "${value}", ${WHY_SET[path.at(-1)!]}.`,
    ),
    ...(isFirstTime && plan.goal !== "bridge" && waiting.length > 0
      ? [`Weft's settings in the files take effect: ${waiting.join("; ")}.`]
      : []),
    ...clusterNotes(prepared),
    ...scope.held.flatMap((one) => heldLines(compose.invocation.name, plan.goal, one)),
    ...scope.external.map((name) => `The network ${name} keeps its driver, because this project hasn't created it.`),
    ...(plan.guests.length > 0 ? [`These stopped containers are reconnected: ${plan.guests.map(({ name }) => name).join(", ")}.`] : []),
    ...strandedLines(prepared),
    ...(plan.texts.found === null && plan.texts.to !== null ? [`If a script starts the project with -f, it must also name ${file}.`] : []),
  ];
}

export function previewOf(prepared: Prepared, side: Side, facts: DaemonFacts): Preview {
  const { compose, plan } = prepared;
  const other = side === "to" ? "from" : "to";
  const running = servicesOf(plan.containers.filter(({ state }) => state !== "stopped"));
  const leavesWeft = plan.networks.some((one) => one[other].driver === "weft" && one[side].driver === "bridge");
  return {
    Project: compose.invocation.name,
    File: plan.texts.to === plan.texts.found && side === "to" ? "" : plan.files.at(-1)!,
    Networks: plan.networks.map((one) => ({ Name: one.name, From: driversText(one[other]), To: driversText(one[side]) })),
    Services: servicesOf(plan.containers),
    Stopped: servicesOf(plan.containers).filter((name) => !running.includes(name)),
    Ending: leavesWeft ? ending(prepared, facts) : [],
    Notes: [...notes(prepared), ...(leavesWeft ? otherHostsLines(compose.invocation.name, facts) : [])],
  };
}

export function previewText({ Project, File, Networks, Services, Stopped, Ending, Notes }: Preview): string {
  const stopped = Stopped.length > 0 ? ` (${Stopped.join(", ")} won't be started)` : "";
  const lines = [
    `Project ${Project}:`,
    ...Networks.map(({ Name, From, To }) => `  network     ${Name}: ${From} -> ${To}`),
    ...(File === "" ? [] : [`  file        ${File}`]),
    ...(Services.length === 0 ? [] : [`  recreated   ${Services.join(", ")}${stopped}`]),
    ...Notes,
    ...(Ending.length > 0 ? ["With Weft's networks, this ends:", ...Ending.map((one) => `  ${one}`)] : []),
    "These services are down for a moment. All volumes stay, but files outside volumes are lost, as at any update.",
  ];
  return lines.join("\n");
}
