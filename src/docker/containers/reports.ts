// Names the containers whose state Weft can't repair (states.ts), each with its cure.
//
// Weft doesn't reconnect a running container. Docker can only disconnect and connect in two steps, and a container whose address is taken
// by then, or a crash in between, would lose the network and its aliases for good. A restart keeps them.

import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { LIMIT_OPTIONS } from "../../controller/views/engine-options.ts";
import { KNOWN_LABELS } from "../../controller/views/label-warnings.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { recreateCommand, recreateNetwork, recreateSteps } from "../../diagnostics/recreate.ts";
import { ANYWHERE } from "../../net/text.ts";
import { restrictedPlaces } from "../../projects/access.ts";
import { COMPOSE_LABELS, DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { misspeltLists } from "../../records/label-spelling.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { endpointsOf, isRunning, type Listed, MODES, nameOf, ownerAmong, userNetworksOf } from "../mirror/answers.ts";
import type { FailedStart } from "../records.ts";
import { originOfListed } from "../successions.ts";
import type { Compared } from "./comparison.ts";
import { ofDroppedNetworks, ofLostSettings, reconnection } from "./loss-reports.ts";

export function reportsOf(context: DockerContext, all: readonly Compared[]): Diagnostic[] {
  /** The names of the containers in a state, by what they have in common. */
  const grouped = (state: Compared["state"], keysOf: (one: Compared) => readonly string[]): [string, string[]][] => {
    const some = all.filter((one) => one.state === state);
    const namesFor = (key: string): string[] => some.flatMap((one) => (keysOf(one).includes(key) ? nameOf(one.container) : [])).sort();
    return Array.from(new Set(some.flatMap(keysOf)), (key) => [key, namesFor(key)]);
  };
  return [
    ...all.flatMap((one) => ofContainer(context, one, all)),
    ...ofLostSettings(context, all),
    ...grouped("disconnected", ({ lost }) => lost).map(([network, names]) => ofLostNetwork(context, network, names)),
    ...grouped("left-behind", ({ owner }) => [nameOf(owner!)]).map(([owner, names]) => {
      const warn = diagnostic("sidecar-disconnected", owner);
      const isReplaced = all.some((one) => names.includes(nameOf(one.container)) && !ownerAmong([one.owner!], one.container));
      // A plain `up` leaves out a sidecar with a profile, and one that names its container.
      const services = all.flatMap(
        ({ container }) => (names.includes(nameOf(container)) && container.Labels?.[COMPOSE_SERVICE_LABEL]) || [],
      );
      const recreating = command(["docker compose up -d --force-recreate --no-deps", ...new Set(services.map(shellWord))].join(" "));
      const cure = isReplaced
        ? remedy`run ${recreating} in that project, with your usual -f and -p options`
        : remedy`run ${restart(names)}`;
      return warn`${who(names)} lost the network of container ${owner} when it ${isReplaced ? "was replaced" : "restarted"}: ${cure}`;
    }),
    ...grouped("hidden", ({ container }) => [nameOf(container)]).map(([name]) => {
      const warn = diagnostic("container-hidden", name);
      return warn`container ${name} has its network namespace where Weft can't see it, so its name and labels have no effect, and policies block it: ${remedy`run Weft where it sees dockerd's process, set docker.api to dockerd's own socket, and restart the container`}`;
    }),
  ];
}

function ofContainer(context: DockerContext, one: Compared, all: readonly Compared[]): Diagnostic | [] {
  const record = isRunning(one.container) ? undefined : context.records.failedStarts.get(one.container.Id);
  if (record !== undefined) return ofFailure(context, one, record, all);
  if (one.dropped.length > 0) return ofDroppedNetworks(one, all);
  return isRunning(one.container) ? ofIdleLabels(context, one) : [];
}

const who = (names: readonly string[]): string => `${names.length === 1 ? "container" : "containers"} ${someOf(names)}`;
const restart = (names: readonly string[]): Phrase => say`${command(`docker restart ${names.join(" ")}`)}`;

function ofLostNetwork({ host, records, networkName }: DockerContext, id: string, names: readonly string[]): Diagnostic {
  const record = records.network(id);
  const warn = diagnostic("container-disconnected", networkName(id));
  const lost = `${who(names)} ${names.length === 1 ? "was" : "were"} disconnected from network ${networkName(id)}`;
  // A project's overlay is claimed again by the next start.
  const exists = record?.claim !== undefined || host.networks.list().some((one) => one.id === record?.network || one.name === record?.name);
  if (exists) return warn`${lost}: ${remedy`run ${restart(names)}`}`;
  const cure = record?.name
    ? remedy`create Weft network ${record.name} or join its cluster, and run ${restart(names)}`
    : remedy`${recreateNetwork(networkName(id))}`;
  return warn`${lost}, which this host no longer has: ${cure}`;
}

function ofFailure({ host }: DockerContext, one: Compared, record: FailedStart, all: readonly Compared[]): Diagnostic {
  const { container, owner, dropped } = one;
  const name = nameOf(container);
  const { refusal, isPortKept, lackedManager, whyRefused, reason } = record;
  const warn = diagnostic("container-not-started", name);
  // `docker start` would succeed without the networks that Docker has dropped, and Weft doesn't try either.
  const start = dropped.length > 0 ? reconnection(one, all) : command(`docker start ${name}`);
  const isWanted = (record.isWanted || one.isRetried) && dropped.length === 0;
  if (whyRefused !== undefined)
    return diagnostic("container-no-address", name)`container ${name} didn't start: ${whyRefused}. ${remedy`Then run ${start}`}`;
  if (reason !== undefined) {
    const next = isWanted ? remedy`Weft tries again every minute, or run ${start}` : remedy`Then remove or recreate it, or run ${start}`;
    return diagnostic("container-refused", name)`container ${name} didn't start: ${reason}. ${next}`;
  }
  if (lackedManager && host.engines.lacksManager()) return warn`container ${name} can't start until a manager of the cluster answers`;
  if (isWanted && owner !== undefined) return warn`container ${name} can't start until container ${nameOf(owner)} does`;
  if (isPortKept)
    return warn`container ${name} didn't start because Weft was down, and Docker still holds the ports of its last run: ${remedy`run ${command("systemctl restart docker")}. With live-restore, other containers keep running`}`;
  const cause = owner === undefined ? "Weft was down" : `container ${nameOf(owner)} wasn't running`;
  const failed = `container ${name} didn't start because ${lackedManager ? "no manager of the cluster answered" : cause}`;
  if (refusal === null && isWanted) return warn`${failed}, and Weft is about to start it`;
  if (refusal === null) return warn`${failed}: ${remedy`start it with ${start}`}`;
  return warn`${failed}, and its next start failed too (${refusal}): ${remedy`fix that, and run ${start}`}`;
}

/** Reports whether the container's label restricts a site, while it or the `owner` of its namespace publishes a port at all addresses. */
function isOpenPastDomain(container: Listed, owner: Listed | undefined): boolean {
  const isPublished = (owner ?? container).Ports?.some(({ IP, Type }) => Type === "tcp" && ANYWHERE.includes(IP ?? "")) ?? false;
  return isPublished && restrictedPlaces(container.Labels![DOMAIN_LABEL]!).length > 0;
}

/** Docker's own drivers ignore allowlists in `driver_opts`. Those for which Weft closes the container have their own warning. */
function ofIdleLabels({ docker, records, host }: DockerContext, { container, state, owner }: Compared): Diagnostic | [] {
  if (state !== "elsewhere" && owner === undefined) return [];
  const [name, given, places] = [nameOf(container), container.Labels ?? {}, endpointsOf(docker.known(container.Id) ?? null)];
  const closed = records.closures.get(container.Id)?.lists.map(({ direction }) => `weft.${direction}`) ?? [];
  const lists = LIMIT_OPTIONS.filter((key) => !closed.includes(key));
  const slips = misspeltLists(given).flatMap(({ meant, shown }) => (closed.includes(meant) ? [] : shown));
  const known = [...KNOWN_LABELS, ...lists].filter((key) => given[key]);
  const labels = isOneOff({ labels: given }) ? [] : [...known, ...slips];
  const options = lists.filter((key) => places.some(({ DriverOpts }) => key in (DriverOpts ?? {})));
  if (labels.length + options.length === 0) return [];
  const what = [...(labels.length > 0 ? ["labels"] : []), ...(options.length > 0 ? ["driver_opts"] : [])].join(" and ");
  const warn = diagnostic("labels-without-network", name);
  const keys = [...labels, ...options];
  const hasList = slips.length > 0 || keys.some((key) => lists.includes(key));
  const isSpared = hasList && host.grandfathering.predates("0.8.0", originOfListed(records, container));
  const later = isSpared ? ", and Weft would close or stop a new container with this allowlist" : "";
  const open = labels.includes(DOMAIN_LABEL) && isOpenPastDomain(container, owner) ? ", and the published ports are open to everyone" : "";
  return warn`the ${what} of container ${name} (${keys.join(", ")}) have no effect${open}${later}, because ${whyElsewhere(docker, container, owner)}`;
}

/** The networks that a project can recreate, to give them another driver. One that other projects use can't be removed. */
function ownNetworks(docker: DockerContext["docker"], project: string | undefined): string[] {
  const { containers = [], networks = [] } = docker.snapshot ?? {};
  const isOwn = ({ Labels }: Pick<Listed, "Labels">): boolean => Labels?.[PROJECT_LABEL] === project;
  const shared = containers.flatMap((one) => (isOwn(one) ? [] : userNetworksOf(one)));
  return networks.flatMap((one) => (isOwn(one) && !shared.includes(one.Name) ? one.Name : [])).sort();
}

/** A container that is on none of its project's `own` networks needs a change to its service, which only Compose deploys. */
function howToApply(container: Listed, own: readonly string[]): Phrase {
  const used = own.filter((name) => userNetworksOf(container).includes(name));
  if (used.length > 0) return recreateCommand(used);
  return own.length > 0 ? recreateSteps(own) : [command("docker compose up -d --force-recreate")];
}

/** Only this service is deployed anew, so the others keep their files outside volumes. */
const outOfMode = (project: string, service: string): Phrase =>
  say`replace its network_mode with one of the project's networks, and run ${command(`docker compose up -d --no-deps ${shellWord(service)}`)}. Unless that network has \`driver: weft\`, then run ${command(`weft project convert ${shellWord(project)}`)}`;

/** Compose refuses `networks` beside a `network_mode`. `owner`: the container whose namespace it uses. */
export function whyElsewhere(docker: DockerContext["docker"], container: Listed, owner: Listed | undefined): Phrase {
  const { HostConfig, Labels } = container;
  if (owner !== undefined) return say`it uses the network of container ${nameOf(owner)}: ${remedy`move the labels there`}`;
  const mode = HostConfig?.NetworkMode ?? "";
  const isOfCompose = COMPOSE_LABELS.every((key) => Labels?.[key]);
  const own = isOfCompose ? ownNetworks(docker, Labels?.[PROJECT_LABEL]) : [];
  const bridges = (docker.snapshot?.networks ?? []).flatMap(({ Name, Driver }) => (Driver === "bridge" ? Name : []));
  if (userNetworksOf(container).some((name) => own.includes(name) && bridges.includes(name)))
    return say`it isn't on a Weft network: ${remedy`run ${command(`weft project convert ${shellWord(Labels![PROJECT_LABEL]!)}`)}`}`;
  const move = !isOfCompose
    ? say`run it with --network NAME, after ${command("docker network create -d weft NAME")}`
    : MODES.includes(mode)
      ? outOfMode(Labels![PROJECT_LABEL]!, Labels![COMPOSE_SERVICE_LABEL]!)
      : say`set \`driver: weft\` for one of its networks, then run ${howToApply(container, own)}`;
  if (mode === "host" && Labels?.[DOMAIN_LABEL])
    return say`it uses the host's network: ${remedy`remove ${DOMAIN_LABEL} and run ${command("weft service create --domain DOMAIN,to=host:PORT NAME")}, or ${move}`}`;
  return say`${mode === "host" ? "it uses the host's network" : "it isn't on a Weft network"}: ${remedy`${move}`}`;
}
