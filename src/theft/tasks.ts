// What only the user can do after a theft, in this cluster. Weft doesn't know what was stolen, so the list assumes a manager.
import type { NodeView } from "../cluster/admin.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import { zonesIn } from "../doors/certificates/dns-zones.ts";
import { Certificates, earlierIn, isFromAcme } from "../doors/certificates/rows.ts";
import { heldStolen, type StolenCertificate, stolenIn, unrevokedIn } from "../doors/certificates/stolen.ts";
import { reportOf } from "../doors/cluster/host-reports.ts";
import { type Domain, domainText } from "../net/domain.ts";
import { passwordsOf } from "../records/domains.ts";
import { mayBeDoor } from "../records/doors.ts";
import { shownServiceName } from "../records/projects.ts";
import type { ServiceRecord } from "../records/records.ts";
import type { TheftRecord } from "./record.ts";

export interface Task {
  /** Scripts can rely on these: "dns-credentials". */
  readonly kind: string;
  readonly text: string;
  /** The hosts, zones, users or certificates that it concerns. */
  readonly subjects: readonly string[];
}

/** What only this host knows. */
export interface HostFacts {
  /** The addresses of its static peers that have keys. */
  readonly keyedPeers: readonly string[];
  readonly hasNotifyUrl: boolean;
  /** Whether it has domains on its own networks. */
  readonly hasOwnDomains: boolean;
}

export interface TaskFacts extends HostFacts {
  readonly record: TheftRecord;
  /** Whether an earlier command has begun the replacement. */
  readonly isResumed: boolean;
  readonly rows: DoorRows;
  readonly nodes: readonly NodeView[];
  /** The cluster's services, and those that it keeps for projects that are down. */
  readonly services: readonly ServiceRecord[];
  /** The domains in the labels of containers, which may have no service. */
  readonly claimed: readonly Domain[];
  readonly nowMs: number;
}

const task = (kind: string, text: string, subjects: readonly string[] = []): Task[] => [{ kind, text, subjects }];

/** Returns no task if it concerns nothing. */
const taskFor = (subjects: readonly string[], kind: string, text: string): Task[] =>
  subjects.length === 0 ? [] : task(kind, text, [...new Set(subjects)].sort());

const certificateText = ({ names, serial, notAfter, refusal }: StolenCertificate): string =>
  `${names.join(" ")}: serial ${serial}, valid until ${notAfter.slice(0, "2027-01-01".length)}${refusal ? ` (${refusal})` : ""}`;

function hostTasks({ record, isResumed, nodes }: TaskFacts): Task[] {
  const roleOf = ({ node }: NodeView): string => (node.role === "worker" && mayBeDoor(node) ? "worker with a front door" : node.role);
  const late = `This command continued the replacement that began at ${record.beganAt}, which doesn't cover a later theft. For that, run \`weft cluster ca --rotate\`, and then this command again`;
  return [
    ...(isResumed ? task("later-theft", late) : []),
    ...taskFor(
      nodes.map((view) => `${view.node.name} (${roleOf(view)})`),
      "hosts",
      "Check that these hosts are yours, and that none was stolen or copied. Otherwise run `weft node rm --force NAME`, and this command again",
    ),
  ];
}

function dnsTasks({ record, rows }: TaskFacts): Task[] {
  const when = record.authority === undefined ? ", but only once the cluster's CA is replaced" : "";
  return taskFor(
    zonesIn(rows).map(({ zone, provider }) => `${zone} (${provider})`),
    "dns-credentials",
    `Revoke the credentials of these zones at their DNS providers, unless only a worker was stolen. Store new ones with \`weft domain dns set\`${when}`,
  );
}

function certificateTasks({ record, rows, nowMs }: TaskFacts): Task[] {
  const certificates = new Certificates(rows);
  const stolen = stolenIn(rows);
  const held = record.domains === undefined ? certificates.held : heldStolen(certificates, stolen);
  const notYours = new Set([...held, ...unrevokedIn(rows)].map(({ serial }) => serial));
  const yours = stolen.certificates.filter(
    ({ source, serial, notAfter, revokedAt }) =>
      source !== "private" && !notYours.has(serial) && !revokedAt && Date.parse(notAfter) > nowMs,
  );
  const abandoned =
    "Weft has a new ACME account, because it couldn't change the old one's key at the CA. That account may still get certificates for your domains, at Let's Encrypt for up to 30 days: watch the Certificate Transparency logs";
  const root =
    "Remove the old root certificate for private names from all devices, and install the new one from `weft domain ca`. Until then, they trust the thief, and refuse your private sites";
  return [
    ...taskFor(
      held.filter(({ source }) => source === "own").map(certificateText),
      "own-certificates",
      "Replace your own certificates with `weft domain cert --cert FILE --key FILE`, using new keys, and have their issuer revoke these",
    ),
    ...taskFor(
      yours.map(certificateText),
      "revoke",
      "Weft can't revoke these replaced certificates, so ask their issuer. Until then, the thief can use them",
    ),
    ...(record.account === "abandoned" ? task("acme-account", abandoned) : []),
    ...(record.domains?.hasNewRoot ? task("private-root", root) : []),
  ];
}

/** The thief's copy may be older than the cluster's rows, which keep no credential or certificate of the user's after its replacement. */
function earlierTasks({ rows, nowMs }: TaskFacts): Task[] {
  const known = [...new Certificates(rows).held, ...earlierIn(rows), ...stolenIn(rows).certificates].filter(isFromAcme);
  const names = known.flatMap(({ names, notAfter, unknownUntil = notAfter }) => (Date.parse(unknownUntil) > nowMs ? names : []));
  const certificates =
    "Weft hasn't kept the certificates that these names had under version 0.7.0, or before they were the cluster's. Search the Certificate Transparency logs, as at https://crt.sh, and have those revoked that are still valid. Only spare the serial numbers in `weft domain cert --format json`";
  const secrets =
    "Also revoke the DNS credentials and your own certificates that you have replaced or removed earlier. An older backup or disk still has them, and this command can't list them";
  return [...taskFor(names, "earlier-certificates", certificates), ...task("earlier-secrets", secrets)];
}

/** A host only reports its own door while the cluster has domains. */
function ownDoorTasks({ rows, nodes, services, hasOwnDomains }: TaskFacts): Task[] {
  const { accounts, roots, certificates } = stolenIn(rows);
  if (accounts.length + roots.length + certificates.length === 0) return [];
  const isReported = services.some(({ domains = [] }) => domains.length > 0);
  const mayHaveCopies = ({ node, isSelf }: NodeView): boolean =>
    reportOf(node).hasOwnDoor === true || (isSelf ? hasOwnDomains : !isReported && node.role === "manager");
  return taskFor(
    nodes.filter(mayHaveCopies).map(({ node }) => node.name),
    "own-doors",
    "Check `weft domain ls` and `weft domain ca` on these hosts. Their host-only domains may use copies of the stolen keys, which they replace by themselves, unseen by this command",
  );
}

function accessTasks({ services, claimed }: TaskFacts): Task[] {
  const domains = [...services.flatMap((service) => service.domains ?? []), ...claimed];
  const users = [
    ...services.flatMap((service) => Object.keys(passwordsOf(service)).map((user) => `${user} of service ${shownServiceName(service)}`)),
    ...domains.flatMap((domain) => Object.keys(domain.passwords ?? {}).map((user) => `${user} at ${domainText(domain)}`)),
  ];
  const logins = [
    ...services.flatMap((service) => (service.auth === undefined ? [] : `service ${shownServiceName(service)}`)),
    ...domains.flatMap((domain) => (domain.auth === undefined ? [] : domainText(domain))),
  ];
  return [
    ...taskFor(users, "passwords", "Change these passwords, whose hashes are on every host and in every backup"),
    ...taskFor(
      logins,
      "logins",
      "If the stolen host ran the login service of these sites, replace that service's secrets, and end its sessions",
    ),
  ];
}

function ownTasks({ keyedPeers, hasNotifyUrl }: TaskFacts): Task[] {
  const elsewhere =
    "Replace what only a stolen host had, which this command can't see: its static peers' keys, its notify.url, the keys, DNS credentials and passwords of its host-only domains, the variables and files of its programs, and its key for your own etcd";
  return [
    ...taskFor(
      keyedPeers,
      "static-peers",
      "If the stolen host had the key files of this host's static peers, remove them, and add them with new keys",
    ),
    ...(hasNotifyUrl ? task("notify-url", "If the stolen host had the same notify.url as this one, replace that URL") : []),
    ...task("stolen-host", elsewhere),
  ];
}

function lastTasks({ record }: TaskFacts): Task[] {
  if (record.authority === undefined) return [];
  return task(
    "backup",
    "Finally, create a new backup with `weft cluster store backup`, because older ones can't restore this cluster any more",
  );
}

/** Returns the tasks, the most urgent first. */
export const tasksOf = (facts: TaskFacts): Task[] =>
  [hostTasks, dnsTasks, certificateTasks, earlierTasks, ownDoorTasks, accessTasks, ownTasks, lastTasks].flatMap((tasks) => tasks(facts));
