// What a conversion will do, for the user to confirm.
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { type Drivers, isWeftKey, networksIn, unescaped, weftSettingsOf } from "../compose/config.ts";
import { runningWeftSettings } from "../compose/differences/waiting.ts";
import { nameOf, serviceOf } from "../compose/docker.ts";
import type { DaemonFacts } from "./daemon.ts";
import { MASQUERADE } from "./drivers/settings.ts";
import { clientNotes, closingNotes, fileNotes } from "./file-notes.ts";
import { type Side, servicesOf, startedOn } from "./plan.ts";
import type { Prepared } from "./prepare.ts";
import { heldLines, recreatingLines } from "./refusal.ts";
import type { Request } from "./request.ts";

/** Also the result, for --format. */
export interface Preview {
  readonly Project: string;
  /** The id in the project's files. Empty: they have none. */
  readonly Id: string;
  /** The first of `Files`. Empty: there is none. */
  readonly File: string;
  /** The files that change. */
  readonly Files: readonly string[];
  /** `From` and `To` are the drivers, and `Changes` the other settings. */
  readonly Networks: readonly { readonly Name: string; readonly From: string; readonly To: string; readonly Changes: readonly string[] }[];
  /** The services whose containers are recreated. */
  readonly Services: readonly string[];
  /** Those among them that stay stopped. */
  readonly Stopped: readonly string[];
  /** What only Weft provides, and ends with going back. */
  readonly Ending: readonly string[];
  readonly Notes: readonly string[];
}

const driversText = ({ driver, ipam }: Drivers): string => (ipam === "weft" ? `${driver} for the cluster` : driver);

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
export function strandedLines({ scope }: Prepared, { env }: Request): string[] {
  if (scope === null || scope.stranded.length === 0) return [];
  const names = scope.stranded.map(nameOf).join(", ");
  return [
    `These containers refer to the old network or container by id, so recreate them: ${names}`,
    ...recreatingLines(scope.stranded, env),
  ];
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
  const stopping = `docker compose -p ${shellWord(project)} stop${maySleep ? ` && weft project stop ${shellWord(project)}` : ""}`;
  const lostThere =
    `The project also has containers on ${someOf(hosts)}, which lose those on this host, including any database. ` +
    `Visitors still reach them. Unless they can do without this host, run \`${stopping}\` there.`;
  return [...lostHere, lostThere];
}

function notes(prepared: Prepared, request: Request): string[] {
  const { config, plan, scope, change, ranWithoutFiles = [] } = prepared;
  if (scope === null)
    return [
      "An earlier run was interrupted. This one finishes the job.",
      ...ranWithoutFiles.map((name) => `${name} has run without its files. It gets them back, and its newer ones move to an archive.`),
    ];
  const isAdded = (key: string, owner: string): boolean =>
    change?.amendment?.written.some(({ path }) => path.at(-1) === key && path[1] === owner) === true;
  const isFirstTime = plan.networks.some(({ from, to }) => from.driver === "bridge" && to.driver === "weft");
  const isNew = (key: string, owner: string): boolean =>
    scope.containers.some(
      (one) => serviceOf(one) === owner && runningWeftSettings(one)[key] !== unescaped(weftSettingsOf(config.services[owner]!)[key]!),
    );
  const waiting = weftKeys(prepared).flatMap(([owner, all]) => {
    const keys = all.filter((key) => key !== MASQUERADE && !isAdded(key, owner) && (isFirstTime || isNew(key, owner)));
    return keys.length > 0 ? `${owner} (${keys.join(", ")})` : [];
  });
  return [
    ...fileNotes(prepared, request),
    ...clientNotes(prepared),
    ...closingNotes(prepared),
    ...(plan.goal !== "bridge" && waiting.length > 0 ? [`Weft's settings in the files take effect: ${waiting.join("; ")}.`] : []),
    ...(scope.unstarted.length > 0
      ? [`These containers are down because Weft has refused a start, and now start too: ${scope.unstarted.map(nameOf).join(", ")}.`]
      : []),
    ...clusterNotes(prepared),
    ...scope.held.flatMap((one) => heldLines(request, one)),
    ...scope.external.map((name) => `The network ${name} keeps its driver, because this project hasn't created it.`),
    ...(plan.guests.length > 0 ? [`These stopped containers are reconnected: ${plan.guests.map(({ name }) => name).join(", ")}.`] : []),
    ...strandedLines(prepared, request),
  ];
}

export function previewOf(prepared: Prepared, side: Side, request: Request): Preview {
  const { plan, config } = prepared;
  const { project, facts } = request;
  const other = side === "to" ? "from" : "to";
  const running = servicesOf(startedOn(plan, side));
  const leavesWeft = plan.networks.some((one) => one[other].driver === "weft" && one[side].driver !== "weft");
  const files = Object.keys(plan.to.texts).filter((path) => side === "from" || plan.to.texts[path] !== plan.found[path]);
  const ids = Array.from(networksIn(config).values(), ({ labels }) => String(labels?.[ID_LABEL] ?? ""));
  return {
    Project: project.name,
    Id: unescaped(ids.find(Boolean) ?? ""),
    File: files[0] ?? "",
    Files: files,
    Networks: plan.networks.map((one) => ({
      Name: one.name,
      From: driversText(one[other]),
      To: driversText(one[side]),
      Changes: side === "to" ? one.changes : [],
    })),
    Services: servicesOf(plan.containers),
    Stopped: servicesOf(plan.containers).filter((name) => !running.includes(name)),
    Ending: leavesWeft ? ending(prepared, facts) : [],
    Notes: [...notes(prepared, request), ...(leavesWeft ? otherHostsLines(project.name, facts) : [])],
  };
}

function networkLines({ Name, From, To, Changes }: Preview["Networks"][number]): string[] {
  const all = [...(From === To ? [] : [`${From} -> ${To}`]), ...Changes];
  return (all.length > 0 ? all : ["recreated"]).map((one) => `  network     ${Name}: ${one}`);
}

export function previewText({ Project, Files, Networks, Services, Stopped, Ending, Notes }: Preview): string {
  const stopped = Stopped.length > 0 ? ` (${Stopped.join(", ")} won't be started)` : "";
  const lines = [
    `Project ${Project}:`,
    ...Networks.flatMap(networkLines),
    ...Files.map((path) => `  file        ${path}`),
    ...(Services.length === 0 ? [] : [`  recreated   ${Services.join(", ")}${stopped}`]),
    ...Notes,
    ...(Ending.length > 0 ? ["With Weft's networks, this ends:", ...Ending.map((one) => `  ${one}`)] : []),
    Services.length === 0
      ? "No container is restarted."
      : "These services are down for a moment. They keep their volumes and their other files.",
  ];
  return lines.join("\n");
}
