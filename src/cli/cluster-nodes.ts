// weft node: the hosts of the cluster. Commands, flags and fields are those of `docker node`; fields that Docker doesn't have come last.

import type { Command } from "commander";
import type { ClusterNode__Output } from "../api/generated/weft/v1/ClusterNode.ts";
import type { NodeWay__Output } from "../api/generated/weft/v1/NodeWay.ts";
import type { PublicAddress__Output } from "../api/generated/weft/v1/PublicAddress.ts";
import { refuseShortId } from "../base/references.ts";
import { shortId } from "../base/text.ts";
import { bracketed } from "../net/text.ts";
import { DOOR_LABEL } from "../records/doors.ts";
import { pathText } from "./cluster-state.ts";
import { addCommand, addGroup, collect } from "./command.ts";
import { removalWarnings } from "./data-owners.ts";
import { withoutEmpty } from "./documents.ts";
import { UsageError } from "./errors.ts";
import { awaitDrain, drainDocument, drainText } from "./node-drain.ts";
import type { CliRun, CliSession } from "./session.ts";
import { textMap } from "./template/values.ts";
import { ago, facts } from "./text.ts";
import { labels } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  const node = addGroup(program, "node", "Manage the hosts of the cluster");
  for (const add of [registerList, registerInspect, registerUpdate, registerPromote, registerDemote, registerRemove]) add(node, host);
}

const US_PER_MS = 1000;
const capital = (word: string): string => `${word.charAt(0).toUpperCase()}${word.slice(1)}`;

/** "0.25 ms"; empty: unknown. */
const roundTripText = (us: number): string => (us === 0 ? "" : `${Number((us / US_PER_MS).toPrecision(2))} ms`);

const LEADER = "Leader";
const UNREACHABLE = "Unreachable";

const reachability = ({ role, state }: ClusterNode__Output): string =>
  role !== "manager" ? "" : state === "down" || state === "unreachable" ? "unreachable" : "reachable";

/** A row of `node ls`. The serving manager is the leader, in Docker's words. */
const row = (node: ClusterNode__Output) => ({
  ID: node.id,
  Hostname: node.name,
  Self: node.self,
  Status: capital(node.state),
  Availability: capital(node.availability),
  ManagerStatus: node.serves ? LEADER : capital(reachability(node)),
  EngineVersion: node.version,
  Role: node.role,
  Addresses: node.addresses.join(", "),
  RoundTrip: roundTripText(node.roundTripUs),
  Way: pathText(node.way),
  // "private" or "public" for a direct path. Empty: neither host has to do with public addresses.
  Scope: node.way?.scope ?? "",
  PublicAddress: node.publicAddress?.address ?? "",
  Endpoints: node.endpoints,
  // Empty: its availability isn't "drain".
  Drain: capital(node.drain?.state ?? ""),
  Deploy: node.deploy === "on",
  ShortLived: node.shortLived,
});

/** The leader is also a manager, so it doesn't need a separate column. */
const roleText = ({ Role, ManagerStatus }: ReturnType<typeof row>): string => (ManagerStatus === LEADER ? LEADER.toLowerCase() : Role);

function registerList(parent: Command, host: CliRun): void {
  addCommand<{ filter?: string[]; trunc: boolean }>(parent, host, {
    usage: "ls",
    summary: "List the hosts as this one sees them; * marks this host",
    examples: [
      "weft node ls",
      "weft node ls --filter role=manager --format '{{.Hostname}}: {{.Addresses}}'",
      "weft node rm $(weft node ls -q --filter state=down)",
    ],
    async run(session, _, flags) {
      const { nodes } = await session.client.call("cluster", "ListNodes", { filters: flags.filter ?? [] });
      // The status already shows hosts without a path.
      const pathCell = (one: ReturnType<typeof row>): string =>
        one.Status === UNREACHABLE ? "" : one.Way.replace(/^direct/, one.Scope || "direct");
      const areAllDirect = nodes.every((one) => ["", "direct"].includes(pathCell(row(one))));
      // Managers always may, so the column only tells something about workers.
      const showsDeploy = nodes.some(({ role, deploy }) => role === "worker" && deploy === "on");
      const showsShortLived = nodes.some(({ shortLived }) => shortLived);
      session.printList(
        nodes.map((one) => (flags.trunc && !session.quiet ? { ...row(one), ID: shortId(one.id) } : row(one))),
        {
          header: [
            "ID",
            "HOSTNAME",
            "STATUS",
            "AVAILABILITY",
            "ROLE",
            "ROUND TRIP",
            ...(areAllDirect ? [] : ["WAY"]),
            ...(showsDeploy ? ["DEPLOY"] : []),
            ...(showsShortLived ? ["SHORT-LIVED"] : []),
          ],
          cells: (one) => [
            `${one.ID}${one.Self ? " *" : ""}`,
            one.Hostname,
            one.Status,
            one.Drain || one.Availability,
            roleText(one),
            one.RoundTrip,
            ...(areAllDirect ? [] : [pathCell(one)]),
            ...(showsDeploy ? [one.Deploy ? "yes" : "no"] : []),
            ...(showsShortLived ? [one.ShortLived ? "yes" : "no"] : []),
          ],
          id: (one) => one.ID,
          whole: [0, 1, 2, 6],
          right: [5],
        },
      );
      if (session.format === "table" && !session.quiet) {
        session.reportWarnings(nodes.flatMap(({ name, warnings }) => warnings.map((warning) => `${name}: ${warning}`)));
      }
    },
  })
    .alias("list")
    .option("-f, --filter <key=value>", "filter by name, id, role, label or state; repeatable", collect)
    .option("--no-trunc", "don't truncate ids");
}

/** The address where others reach a port of the host. */
const at = (node: ClusterNode__Output): string => `${bracketed(node.addresses[0] ?? "")}:${node.clusterPort}`;

const pathDocument = ({ kind, by, reason, roundTripUs, scope, overTcp }: NodeWay__Output) => ({
  Kind: kind,
  By: by,
  Reason: reason,
  Scope: scope,
  OverTcp: overTcp,
  RoundTripUs: roundTripUs === 0 ? null : roundTripUs,
});

/** "by db-1, 44 ms: its NAT changes ports" */
function pathFact(path: NodeWay__Output): string {
  const time = path.roundTripUs === 0 ? "" : `, ${roundTripText(path.roundTripUs)}`;
  const scope = path.scope === "" ? "" : `, between ${path.scope} addresses`;
  return `${pathText(path)}${scope}${time}${path.reason === "" ? "" : `: ${path.reason}`}`;
}

const publicDocument = ({ address, clusterPort, espPort, name }: PublicAddress__Output) => ({
  ...{ Address: address, ClusterPort: clusterPort, EspPort: espPort, Name: name },
});

const publicFact = ({ address, clusterPort, espPort, name }: PublicAddress__Output): [string, string] => [
  "public address",
  `${address}${name === "" ? "" : ` (${name})`}, port ${clusterPort}, ESP port ${espPort}`,
];

function document(node: ClusterNode__Output) {
  const whole = {
    ID: node.id,
    CreatedAt: node.joinedAt,
    Spec: { Role: node.role, Availability: node.availability, Labels: textMap(node.labels) },
    Description: { Hostname: node.name, Engine: { EngineVersion: node.version } },
    Status: { State: node.state, Addr: node.addresses[0] ?? "" },
    ManagerStatus: node.role === "manager" ? { Leader: node.serves, Reachability: reachability(node), Addr: at(node) } : null,
    Self: node.self,
    StateSince: node.stateSince,
    Addresses: node.addresses,
    ClusterPort: node.clusterPort,
    RoundTripUs: node.roundTripUs === 0 ? null : node.roundTripUs,
    Way: node.way === null ? null : pathDocument(node.way),
    Relays: node.relays,
    Endpoints: node.endpoints,
    Warnings: node.warnings,
    Roaming: node.roaming,
    PublicAddress: node.publicAddress && publicDocument(node.publicAddress),
    Drain: node.drain === null ? null : drainDocument(node.drain),
    Deploy: node.deploy === "on",
    Admitted: node.admitted,
    ShortLived: node.shortLived,
    MayBeAbsent: node.mayBeAbsent,
  };
  return withoutEmpty(whole, ["ManagerStatus", "Drain", "PublicAddress"]);
}

const deployText = ({ deploy, admitted }: ClusterNode__Output): string =>
  deploy === "on" || admitted.length === 0 ? deploy : `off, except for the services that it served at the upgrade: ${admitted.join(", ")}`;

const nodeFacts = (node: ClusterNode__Output, nowMs: number): string =>
  facts([
    ["id", node.id],
    ["hostname", node.name],
    ["state", `${node.state}${node.stateSince === "" ? "" : `, since ${ago(node.stateSince, nowMs).toLowerCase()}`}`],
    ["role", node.role !== "manager" ? node.role : node.serves ? "manager, serving the cluster" : "manager, standby"],
    ...(node.deploy === "" ? [] : [["deploy", deployText(node)] as [string, string]]),
    ["availability", `${node.availability}${node.drain === null ? "" : `: ${drainText(node.drain)}`}`],
    ["addresses", `${node.addresses.join(", ")}, port ${node.clusterPort}${node.roaming ? ", not reachable from other hosts" : ""}`],
    ...(node.publicAddress === null ? [] : [publicFact(node.publicAddress)]),
    ["round trip", node.self ? "this host" : roundTripText(node.roundTripUs) || "unknown"],
    ...(node.way === null ? [] : [["way", pathFact(node.way)] as [string, string]]),
    ...(node.relays ? [["relay", "for hosts that can't reach each other"] as [string, string]] : []),
    ...(node.shortLived ? [["short-lived", "managers remove it when it is gone"] as [string, string]] : []),
    ["endpoints", String(node.endpoints)],
    ["version", node.version],
    ["joined", node.joinedAt],
    ...Object.entries(node.labels).map(([name, value]): [string, string] => ["label", `${name}=${value}`]),
    ...node.warnings.map((warning): [string, string] => ["warning", warning]),
  ]);

const find = async (session: CliSession, node: string): Promise<ClusterNode__Output> =>
  (await session.client.call("cluster", "InspectNode", { node })).node!;

async function findToChange(session: CliSession, reference: string): Promise<ClusterNode__Output> {
  const node = await find(session, reference);
  refuseShortId("node", reference, node);
  return node;
}

function registerInspect(parent: Command, host: CliRun): void {
  addCommand<{ pretty?: boolean }>(parent, host, {
    usage: "inspect <node...>",
    summary: "Show details of hosts in Docker's JSON format",
    examples: ["weft node inspect --pretty self", "weft node inspect -f '{{.Status.State}}' db-1 db-2"],
    async run(session, references, { pretty }) {
      if (!pretty) return await session.inspect(references, async (reference) => document(await find(session, reference)));
      if (session.format !== "table") throw new UsageError("use --format or --pretty, not both");
      const nowMs = Date.now();
      let isFirst = true;
      await session.forEach(references, async (reference) => {
        const text = nodeFacts(await find(session, reference), nowMs);
        session.print(isFirst ? text : `\n${text}`);
        isFirst = false;
      });
    },
  })
    .option("-f <format>", "same as --format")
    .option("--pretty", "print a human-readable summary instead of JSON");
}

interface UpdateFlags {
  readonly availability?: string;
  readonly role?: string;
  readonly labelAdd?: string[];
  readonly labelRm?: string[];
  readonly door?: string;
  readonly deploy?: string;
  readonly detach?: boolean;
}

function registerUpdate(parent: Command, host: CliRun): void {
  addCommand<UpdateFlags>(parent, host, {
    usage: "update <node>",
    summary: "Change a host's availability, labels, role or permission to deploy",
    examples: [
      "weft node update --availability drain db-1",
      "weft node update --deploy on db-1",
      "weft node update --label-add rack=7 --label-rm old db-1",
    ],
    async run(session, [node], { availability = "", role = "", labelAdd, labelRm = [], door, deploy, detach = false }) {
      if (door !== undefined && door !== "on" && door !== "off") throw new UsageError(`invalid --door "${door}": use on or off`);
      if (deploy !== undefined && deploy !== "on" && deploy !== "off") throw new UsageError(`invalid --deploy "${deploy}": use on or off`);
      const changes = {
        role,
        deploy: deploy ?? "",
        availability,
        labelsAdd: { ...labels(labelAdd), ...(door && { [DOOR_LABEL]: door }) },
        labelsRemove: labelRm,
      };
      if (availability === "" && role === "" && (door ?? deploy) === undefined && labelAdd === undefined && labelRm.length === 0) {
        throw new UsageError("nothing to change: use --availability, --deploy, --door, --label-add, --label-rm or --role");
      }
      const { warnings } = await session.client.call("cluster", "UpdateNode", { node: node!, ...changes });
      session.reportWarnings(warnings);
      session.print(`${node}\n`);
      if (availability === "drain" && !detach) await awaitDrain(session, node!);
    },
  })
    .option(
      "--availability <availability>",
      "active; pause: no new endpoints on the cluster's networks; drain: like pause, and services stop using the host",
    )
    .option(
      "--deploy <on|off>",
      "whether its containers can get visitors, and be login services (default: on for managers and front doors)",
    )
    .option("-d, --detach", "don't wait for a draining host to finish its connections")
    .option(
      "--door <on|off>",
      "whether the host runs the front door (reverse proxy) for domains, and receives their private keys (default: on for managers)",
    )
    .option("--label-add <key=value>", "add or change a label; repeatable", collect)
    .option("--label-rm <key>", "remove a label; repeatable", collect)
    .option("--role <role>", "worker or manager");
}

/** Promotes or demotes hosts, in Docker's words. */
async function changeRole(session: CliSession, references: readonly string[], role: string, done: (node: string) => string): Promise<void> {
  // These are about the whole cluster, such as its number of managers. Each change reports them again, so only the last ones are still
  // true.
  let ofCluster: readonly string[] = [];
  try {
    await session.forEach(references, async (node) => {
      const found = await findToChange(session, node);
      const name = node === "self" ? found.name : node;
      if (found.role === role) {
        session.print(`Node ${name} is already a ${role}.\n`);
        return;
      }
      const { warnings, clusterWarnings } = await session.client.call("cluster", "UpdateNode", { node, role });
      session.reportWarnings(warnings.filter((text) => !clusterWarnings.includes(text)));
      ofCluster = clusterWarnings;
      session.print(`${done(name)}\n`);
    });
  } finally {
    session.reportWarnings(ofCluster);
  }
}

function registerPromote(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "promote <node...>",
    summary: "Promote workers to managers",
    examples: ["weft node promote db-1 db-2"],
    run: (session, references) =>
      changeRole(session, references, "manager", (node) => `Node ${node} promoted to a manager in the cluster.`),
  });
}

function registerDemote(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "demote <node...>",
    summary: "Demote managers to workers",
    examples: ["weft node demote db-2"],
    run: (session, references) => changeRole(session, references, "worker", (node) => `Manager ${node} demoted in the cluster.`),
  });
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "rm <node...>",
    summary: "Remove dead hosts from the cluster, with their endpoints and addresses",
    examples: ["weft node rm db-3", "weft node rm --force db-3      # even if it is alive or has endpoints"],
    run: (session, references, { force = false }) =>
      session.forEach(references, async (node) => {
        // First, so that a user who is asked for --force has seen them.
        session.reportWarnings(await removalWarnings(session, (await findToChange(session, node)).name));
        session.reportWarnings((await session.client.call("cluster", "RemoveNode", { node, force })).warnings);
        session.print(`${node}\n`);
      }),
  })
    .alias("remove")
    .option("-f, --force", "remove a host even if it is alive or has endpoints");
}
