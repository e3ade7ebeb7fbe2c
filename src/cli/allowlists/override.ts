// Writes suggested allowlists as a Compose override, which must work as it is printed:
//
//   - It only names services that have containers, and networks that they are already on. Compose would add any other.
//   - It only changes the driver of the project's own bridges that no other project uses, because the others can't be removed.
//   - It repeats `driver: weft`, `weft.gateway`, `weft.ingress` and `weft.audit`, because it may replace an earlier override that had them.
//   - It leaves `weft.driver` to the project's own file, where it would otherwise overrule or contradict a later change.
//   - A list stays where the service has one now, because two differing values would stop the container.
import { relative } from "node:path";
import { shellWord } from "../../base/shell-word.ts";
import { isAtLeast } from "../../base/versions.ts";
import { allowlistWords } from "../../policy/words.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import { optionsFor } from "../compose/commands.ts";
import { applyLine, type Changed, isOfFirstCompose, recreatingCommand } from "./apply.ts";
import { GATEWAY, lackingGateway, type Placed } from "./bypasses.ts";
import { type Changes, Judge } from "./check.ts";
import { type Entries, entriesOf } from "./entries.ts";
import { type Network, type Project, type Service, shortName } from "./project.ts";

export interface Suggested extends Entries {
  readonly service: Service;
  /** The keys of the networks whose `driver_opts` get the list. An empty one stands for the label. */
  readonly places: readonly string[];
  /** The service had no list. */
  readonly isNew: boolean;
}

export interface Suggestion extends Changed {
  readonly suggested: readonly Suggested[];
  /** The services that get no list, and why. */
  readonly skipped: readonly string[];
  readonly warnings: readonly string[];
  /** Lines that say how to move shared bridges to Weft. */
  readonly steps: readonly string[];
}

const willBeWeft = ({ driver, key, shared }: Network): boolean => driver === "weft" || (driver === "bridge" && key !== "" && !shared);

/**
 * Earlier versions refuse or ignore `driver_opts` under a service's network, and Debian 13 has 2.26. Converting may have used a newer one
 * than the user deploys with.
 */
const hasDriverOptions = ({ layout }: Project, { composeVersion }: Service): boolean =>
  [composeVersion, layout.conversion?.composeVersion || composeVersion].every((one) => isAtLeast(one, "2.27.1"));

/** Why Weft can't restrict the service. Null: it can. */
function obstacle({ networkMode, sharesWith }: Service, networks: readonly Network[]): string | null {
  if (sharesWith !== "") return `it uses the network of ${sharesWith}, whose list applies`;
  if (networkMode !== "") return `it has network_mode: ${networkMode}`;
  const others = networks.filter((one) => !willBeWeft(one));
  const exit = others.find(({ internal, driver }) => !internal && driver !== "bridge");
  if (exit !== undefined) return `its outbound traffic uses the ${exit.driver} network ${exit.name}`;
  const ways = networks.some(({ internal }) => !internal) ? networks.filter(({ internal }) => !internal) : networks;
  if (ways.some(willBeWeft)) return null;
  return `it needs a Weft network, or one that no other project uses, beside ${ways.map(({ name }) => name).join(", ") || "none"}`;
}

/** No list applies between the neighbours on a bridge, such as a reverse proxy's. The subnet stays, because applications may trust it. */
function movingSteps({ layout }: Project, { name, project, pools, internal, ipv6, options }: Network): string[] {
  const users = layout.services.filter(({ networks }) => networks.includes(name)).map((one) => one.name);
  const stopping = users.map((one) =>
    one.includes("/") ? `docker compose -p ${shellWord(one.split("/")[0]!)} stop` : `docker stop ${shellWord(one)}`,
  );
  const flags = [
    ...pools.map(({ subnet, ipRange }) => `--subnet ${subnet}${ipRange && ` --ip-range ${ipRange}`}`),
    ...Object.entries(options).flatMap(([key, value]) => (key.endsWith(".mtu") ? `-o ${key}=${value}` : [])),
    ...(internal ? ["--internal"] : []),
    ...(ipv6 ? ["--ipv6"] : []),
  ];
  const creating = `  docker network create -d weft ${flags.join(" ")} ${shellWord(name)}`;
  return [
    `No list applies between the containers on Docker's network ${name}. To change that, move it to Weft:`,
    ...Array.from(new Set(stopping), (line) => `  ${line}`),
    `  docker network rm ${shellWord(name)}`,
    project === "" ? creating : `Set \`driver: weft\` for it in the file of project ${project}, and start that project first.`,
    "Recreate these containers with `docker compose up -d --force-recreate` and each project's usual options, and ask again.",
  ];
}

const GATEWAY_EFFECTS = "`docker ps` then no longer shows that network's ports";

/** Returns the network that needs `weft.gateway` for the service's list to hold, with a note. `network` undefined: Weft can't set it. */
function gatewayFor(placed: Placed): { readonly network?: Network; readonly notes: string[] } {
  const moved = placed.networks.map((one) => (willBeWeft(one) ? { ...one, driver: "weft" } : one));
  // An override repeats the option, so it counts as lacking here.
  const networks = moved.map((one) => ({ ...one, options: { ...one.options, [GATEWAY]: "" } }));
  const lacking = lackingGateway({ ...placed, networks }).map(({ name }) => moved.find((one) => one.name === name)!);
  const having = lacking.find(({ options }) => options[GATEWAY] === "true");
  if (having !== undefined) return { network: having, notes: [] };
  if (lacking.length === 0) return { notes: [] };
  const network = lacking.find(({ key, shared, options }) => key !== "" && !shared && options[GATEWAY] === undefined);
  if (network === undefined)
    return {
      notes: [`with NET_ADMIN and this list, it won't start until you recreate network ${lacking[0]!.name} with ${GATEWAY}: "true"`],
    };
  return { network, notes: [`network ${network.key} gets ${GATEWAY}, so that its NET_ADMIN can't bypass the list. ${GATEWAY_EFFECTS}`] };
}

/** `files`: what the project's files have, which may be newer than its containers. `asLabels`: new lists become labels. */
export function suggest(project: Project, files: Changes, asLabels: boolean): Suggestion {
  const [judge, written] = [new Judge(project), new Judge(project, files)];
  const [suggested, skipped, changed]: [Suggested[], string[], Set<Network>] = [[], [], new Set()];
  const gateways = new Set<string>();
  const recorded = project.history.services.map(({ name }) => name);
  for (const service of project.services) {
    const networks = project.layout.networks.filter(({ name }) => service.networks.includes(name));
    const own = networks.filter((one) => willBeWeft(one) && one.key !== "");
    const now = service.lists.filter(({ key }) => key === "weft.egress");
    const inFile = files.services.get(shortName(service.name));
    const words = inFile?.words ?? (now[0] && allowlistWords(now[0].text));
    const kept: readonly (string | null)[] =
      inFile?.places ?? now.map(({ network }) => (network === "" ? "" : networks.find(({ name }) => name === network)?.key || null));
    const why =
      obstacle(service, networks) ??
      (kept.includes(null) ? "it has one on an external network, whose key only your file knows" : null) ??
      (project.isUnseen(service) && words === undefined ? "Weft can't see its traffic" : null) ??
      (recorded.includes(service.name) || words !== undefined ? null : "the history has nothing on it");
    if (why !== null) {
      skipped.push(`${shortName(service.name)} gets no list, because ${why}`);
      continue;
    }
    const { entries, added, notes } = entriesOf(project, service, judge, written, words);
    const first = hasDriverOptions(project, service) && !asLabels ? (own.find(({ internal }) => !internal) ?? own[0]) : undefined;
    const open = networks.filter((one) => !willBeWeft(one)).map(({ name }) => `it can reach all neighbours on Docker's network ${name}`);
    if (service.audited) open.push("its lists aren't enforced until you remove weft.audit");
    const placed = written.placed(service);
    const { hostAccess } = placed.service;
    if (hostAccess !== "") open.push(`it can bypass the list, because ${hostAccess} makes it root on the host`);
    const gateway = gatewayFor(placed);
    if (gateway.network !== undefined) gateways.add(gateway.network.name);
    const places = kept.length > 0 ? (kept as string[]) : [first?.key ?? ""];
    suggested.push({ service, entries, added, notes: [...notes, ...open, ...gateway.notes], places, isNew: words === undefined });
    for (const one of own) changed.add(one);
  }
  for (const name of new Set([...recorded, ...Object.keys(project.layout.elsewhere)])) {
    if (!name.startsWith(`${project.name}/`) || project.services.some((one) => one.name === name)) continue;
    // Without --no-deps, Compose would stop the services that it depends on, if their file has changed.
    const { start } = project.layout;
    const options = start?.files.length && needsOptions(start) ? optionsFor({ ...start, name: project.name }, {}) : [];
    const creating = ["docker compose", ...options, "up --no-start --no-deps", shellWord(shortName(name))].join(" ");
    const why =
      project.whereElse(name) ?? `it has no container now: after you have applied the other lists, run \`${creating}\`, and ask again`;
    skipped.push(`${shortName(name)} gets no list, because ${why}`);
  }
  const isUsed = ({ name }: Network): boolean => project.services.some(({ networks }) => networks.includes(name));
  const shared = project.layout.networks.filter((one) => one.driver === "bridge" && !willBeWeft(one) && isUsed(one));
  const steps = shared.flatMap((one) => movingSteps(project, one));
  const isSplit = Object.keys(project.layout.elsewhere).some((name) => !project.startable.some((one) => one.name === name));
  const warnings = project.doubts(suggested.map(({ service }) => service));
  const networks = [...changed];
  const needing = networks.filter(({ name }) => gateways.has(name));
  return { suggested, skipped, steps, networks, gateways: needing, warnings, ownPart: isSplit ? project.startable : null };
}

const quoted = (text: string): string => JSON.stringify(text).replaceAll("$", "$$$$");
/** YAML 1.1 reads the other words as numbers or booleans. */
const keyOf = (name: string): string => (/^(?!(y|n|yes|no|on|off|true|false|null)$)[a-z][\w.-]*$/i.test(name) ? name : quoted(name));
const comment = (text: string): string => `# ${text.replace(/[^\x20-\x7e]/g, "?")}`;
const indented = (lines: readonly string[]): string[] => lines.map((line) => `  ${line}`);
const section = (key: string, lines: readonly string[]): string[] => (lines.length === 0 ? [] : [`${keyOf(key)}:`, ...indented(lines)]);

function serviceLines({ service, entries, notes, places }: Suggested): string[] {
  const list = [`weft.egress: ${quoted(entries.join(", "))}`];
  const networks = places.flatMap((key) => (key === "" ? [] : section(key, section("driver_opts", list))));
  const ingress = service.lists.find(({ key }) => key === "weft.ingress");
  const labels = [
    ...(places.includes("") ? list : []),
    ...(ingress ? [`weft.ingress: ${quoted(allowlistWords(ingress.text).join(", "))}`] : []),
    ...(service.audited ? ['weft.audit: "true"'] : []),
  ];
  return section(shortName(service.name), [...notes.map(comment), ...section("labels", labels), ...section("networks", networks)]);
}

/** `isWhole`: Compose 1 replaces a network's definition instead of merging it, so an internal network would open. */
function networkLines(network: Network, isWhole: boolean, needsGateway: boolean): string[] {
  const { key, options, internal, ipv6, ipamDriver, pools } = network;
  if (!isWhole) return section(key, ["driver: weft", ...section("driver_opts", needsGateway ? [`${GATEWAY}: "true"`] : [])]);
  const kept = Object.entries(needsGateway ? { ...options, [GATEWAY]: "true" } : options).filter(
    ([option]) => !option.startsWith("com.docker.network.enable_"),
  );
  const config = pools.map(({ subnet, gateway, ipRange }) => {
    const given = Object.entries({ subnet, gateway: gateway.replace(/\/.*/, ""), ip_range: ipRange }).filter(([, value]) => value !== "");
    return `- { ${given.map(([field, value]) => `${field}: ${quoted(value)}`).join(", ")} }`;
  });
  const rest = [
    ...[...(internal ? ["internal: true"] : []), ...(ipv6 ? ["enable_ipv6: true"] : [])],
    ...section("ipam", ipamDriver === "default" ? section("config", config) : [`driver: ${quoted(ipamDriver)}`]),
  ];
  const driverOptions = kept.map(([option, value]) => `${keyOf(option)}: ${keyOf(value)}`);
  const note = comment("This replaces the network's definition in your other files. Make later changes here.");
  return section(key, [note, "driver: weft", ...section("driver_opts", driverOptions), ...rest]);
}

const FOR_PANEL = [
  "Paste the labels and the driver into your stack's file. Take the stack down (Portainer: Stop, Komodo: Destroy), and deploy it again.",
  "Panels remove the containers for that, so first move any data in anonymous volumes to named ones.",
];

/** Reports whether `docker compose` in the project's folder reads other files than those that the project runs with. */
function needsOptions({ folder, files, envFiles }: ComposeStart): boolean {
  const isDefault = (path: string): boolean => /^(docker-)?compose(\.override)?\.ya?ml$/.test(relative(folder, path));
  return !files.every(isDefault) || envFiles.some((path) => relative(folder, path) !== ".env");
}

function applyingLines(project: string, suggestion: Suggestion, start: ComposeStart | null): string[] {
  if (start !== null && needsOptions(start)) {
    const file = shellWord(relative(start.folder, start.files.at(-1)!));
    return [`In the project's folder, run \`weft policy suggest ${project} --write ${file}\`, and then the command that it prints.`];
  }
  const writing = `\`weft policy suggest ${project} --write\`, and then the command that it prints.`;
  const command = recreatingCommand(suggestion);
  const line = command === null ? applyLine(suggestion) : `weft project apply ${project}`;
  const advice =
    command === "convert"
      ? [
          `In the project's folder, run \`weft project convert\` first. Then run ${writing}`,
          "If you save this text instead, apply it at once:",
        ]
      : [`In the project's folder, run ${writing} Usually that is:`];
  return [...advice, `  ${line}`];
}

/** `start`: how the project was started. Null: that is unknown. */
export function overrideText(project: string, suggestion: Suggestion, start: ComposeStart | null, isForPanel: boolean): string {
  const { suggested, networks, skipped, warnings, steps } = suggestion;
  const isFirstCompose = isOfFirstCompose(suggestion);
  const head = [
    `Allowlists for project ${project}, from its history. Read them: they also allow what an intruder did.`,
    ...(isForPanel ? FOR_PANEL : applyingLines(project, suggestion, start)),
    'These services then need Weft\'s daemon for new connections. To try a list first, add the label weft.audit: "true".',
    ...steps,
    ...warnings.map((text) => `Warning: ${text}`),
  ];
  const services = section("services", [...suggested.flatMap(serviceLines), ...skipped.map(comment)]);
  const changed = networks.flatMap((one) => networkLines(one, isFirstCompose, suggestion.gateways.includes(one)));
  return `${[...head.map(comment), ...services, ...section("networks", changed)].join("\n")}\n`;
}
