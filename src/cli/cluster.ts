// weft cluster: creates, joins and leaves a cluster, and shows its state. cluster-tokens.ts has the tokens, cluster-store.ts the place of
// its state, cluster-authority.ts the key that signs certificates, and keys.ts the keys of encrypted networks.

import { setTimeout as wait } from "node:timers/promises";
import type { Command } from "commander";
import type { ClusterStatusResponse__Output } from "../api/generated/weft/v1/ClusterStatusResponse.ts";
import type { JoinClusterRequest } from "../api/generated/weft/v1/JoinClusterRequest.ts";
import type { JoinClusterResponse__Output } from "../api/generated/weft/v1/JoinClusterResponse.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { type AddressFlags, advertisingOf, reachText, withAddress } from "./cluster-address.ts";
import { registerAuthority } from "./cluster-authority.ts";
import { clusterDocument, clusterStateText } from "./cluster-state.ts";
import { type EtcdFlags, etcdOf, registerStore, withEtcdFiles } from "./cluster-store.ts";
import { joinLine, registerTokens } from "./cluster-tokens.ts";
import { addCommand, addGroup } from "./command.ts";
import { leavingWarnings } from "./data-owners.ts";
import { UsageError } from "./errors.ts";
import { registerKeys } from "./keys.ts";
import { readSecretText } from "./secret-file.ts";
import type { CliRun, CliSession } from "./session.ts";
import { facts } from "./text.ts";
import { durationMs } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  const cluster = addGroup(program, "cluster", "Manage this host's cluster: hosts that share networks, addresses and names");
  for (const add of [
    registerInit,
    registerJoin,
    registerLeave,
    registerRecover,
    registerStatus,
    registerStore,
    registerTokens,
    registerAuthority,
    registerKeys,
  ])
    add(cluster, host);
}

interface InitFlags extends AddressFlags, EtcdFlags {
  readonly store?: string;
  readonly ifMissing?: boolean;
}

function registerInit(parent: Command, host: CliRun): void {
  const command = addCommand<InitFlags>(parent, host, {
    usage: "init",
    summary: "Create a cluster with this host as its first manager, and print the commands for other hosts to join",
    examples: [
      "weft cluster init",
      "weft cluster init --advertise-address 198.51.100.7      # a local address, or a cloud VM's public one",
      "weft cluster init --advertise-address home.example:17946 --advertise-esp-port 14500",
      "weft cluster init --if-missing             # for scripts that may run again",
      "weft cluster init --store managed-etcd     # automatic failover, with three managers",
      "weft cluster init --store https://192.0.2.1:2379,https://192.0.2.2:2379 --store-ca ca.pem --store-cert weft.pem --store-key weft.key",
    ],
    async run(session, _, flags) {
      const { status, token, deployToken, existed } = await session.client.call("cluster", "Init", {
        ...advertisingOf(flags),
        store: etcdOf(flags.store, "--store", flags),
        ifMissing: flags.ifMissing ?? false,
      });
      const { managerAddresses, warnings } = status!;
      const command = joinLine(token, managerAddresses);
      const forServers = deployToken && joinLine(deployToken, managerAddresses);
      const { portable } = await session.client.call("node", "Info", {});
      const another = portable ? "another portable host (a portable manager can't manage Linux hosts)" : "another host";
      const invitation =
        forServers && !portable
          ? `To add a server, which may deploy sites, run this command on it within a day:\n\n    ${forServers}\n\n` +
            `To add a laptop, or another host that shouldn't get their visitors:\n\n    ${command}\n\n` +
            "After that, `weft cluster token worker` prints a new one, with --deploy for servers.\n"
          : `To add ${another}, run this command on it within a day:\n\n    ${command}\n\nAfter that, \`weft cluster token worker\` prints a new one.\n`;
      const reach = await reachText(managerAddresses, (!portable && deployToken) || token, flags);
      session.reportWarnings(warnings);
      if (session.quiet) session.print(`${token}\n`);
      else
        session.printObject(
          { ...clusterDocument(status!), Token: token, JoinCommand: command, DeployToken: deployToken, DeployJoinCommand: forServers },
          () => `This host is ${existed ? "already a manager of a cluster" : "the first manager of a new cluster"}.\n${invitation}${reach}`,
        );
    },
  }).option(
    "--store <urls>",
    "store the cluster state in etcd, so that all managers serve at the same time: `managed-etcd` to let the managers run etcd, or the comma-separated URLs of your own etcd",
  );
  command.option("--if-missing", "succeed if this host is already a manager with this address and store, and print new tokens");
  withEtcdFiles(command);
  withAddress(command);
}

interface JoinFlags extends AddressFlags {
  readonly roaming?: boolean;
  readonly token?: string;
  readonly tokenFile?: string;
  readonly ifMissing?: boolean;
  readonly wait?: string;
}

async function tokenOf(session: CliSession, { token, tokenFile }: JoinFlags): Promise<string> {
  if (token !== undefined && tokenFile !== undefined) throw new UsageError("use --token or --token-file, not both");
  if (tokenFile !== undefined) return (await readSecretText(session, "--token-file", tokenFile, "token")).trim();
  if (token) return token;
  throw new UsageError("the join token is missing: `weft cluster token worker` on a manager prints the whole command");
}

const JOIN_PAUSE_MS = 1000;

/** Repeats the request while no manager answers, for at most `waitMs`. */
async function join(session: CliSession, request: JoinClusterRequest, waitMs: number): Promise<JoinClusterResponse__Output> {
  const endMs = performance.now() + waitMs;
  for (let isRepeated = false; ; isRepeated = true) {
    try {
      // An attempt may have failed after this host was admitted.
      const answer = await session.client.call("cluster", "Join", { ...request, ifMissing: request.ifMissing || isRepeated });
      if (waitMs === 0 || answer.status!.state === "following") return { ...answer, existed: answer.existed && !isRepeated };
      throw unavailable("this host is in the cluster, but no manager answers: it keeps trying, see `weft cluster status`");
    } catch (error) {
      const leftMs = endMs - performance.now();
      if (!(error instanceof WeftError) || error.code !== "UNAVAILABLE" || leftMs <= 0) throw error;
      if (!isRepeated && !session.quiet) session.report(`waiting for a manager: ${error.message}`);
      await wait(Math.min(JOIN_PAUSE_MS, leftMs));
    }
  }
}

function registerJoin(parent: Command, host: CliRun): void {
  const command = addCommand<JoinFlags>(parent, host, {
    usage: "join <host[:port]...>",
    summary: "Join a cluster through the first of these managers that answers",
    examples: [
      "weft cluster join --token WEFT-1-... 192.0.2.1:7946",
      "weft cluster join --token-file token 192.0.2.1 192.0.2.2     # the token isn't in the shell's history",
      "weft cluster join --if-missing --wait 5m --token-file token db-1     # for scripts that may run again, or before db-1 is up",
      "ssh db-1 weft cluster token worker -q | weft cluster join --token-file - db-1",
    ],
    async run(session, managers, flags) {
      const waitMs = flags.wait === undefined ? 0 : durationMs(flags.wait);
      const request = {
        token: await tokenOf(session, flags),
        managers: [...managers],
        ...advertisingOf(flags),
        roaming: flags.roaming ?? false,
        ifMissing: flags.ifMissing ?? false,
      };
      const { status, notes, existed } = await join(session, request, waitMs);
      session.reportWarnings(status!.warnings);
      for (const note of notes) session.report(`note: ${note}`);
      session.printObject(
        clusterDocument(status!),
        () => `This host ${existed ? "is already in" : "has joined"} the cluster as a ${status!.role}.\n`,
      );
    },
  })
    .option("--token <text>", "join token, printed by `weft cluster token` on a manager")
    .option("--token-file <file>", "file with the token; - for stdin")
    .option("--if-missing", "succeed if this host is already in the token's cluster, even if the token has expired")
    .option("--wait <duration>", "keep trying until a manager answers, at most this long: 30s, 5m")
    .option("--roaming", "for a laptop: others can't always reach it, and don't warn while it is away; NAT is detected without this");
  withAddress(command);
}

function registerLeave(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "leave",
    summary: "Remove this host from its cluster",
    examples: ["weft cluster leave", "weft cluster leave --force"],
    async run(session, _, { force = false }) {
      // First, so that the user also sees them if running containers prevent the leave.
      session.reportWarnings(await leavingWarnings(session));
      const { warnings } = await session.client.call("cluster", "Leave", { force });
      session.reportWarnings(warnings);
      session.print("This host has left the cluster.\n");
    },
  }).option("-f, --force", "disconnect sandboxes from the cluster's networks, and leave even as the last manager");
}

function registerRecover(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "recover",
    summary: "Let this standby manager serve the cluster in place of a lost one, or this clone replace its original",
    examples: ["weft cluster recover", "weft cluster recover --force      # even if the other manager answers"],
    async run(session, _, { force = false }) {
      const { status, warnings, replaced } = await session.client.call("cluster", "Recover", { force });
      session.reportWarnings(warnings);
      const result = replaced
        ? "This host has replaced its original, which stays out of the cluster if it starts again."
        : "This host now serves the cluster. The other hosts follow it automatically.";
      session.printObject(clusterDocument(status!), () => `${result}\n`);
    },
  }).option(
    "-f, --force",
    "replace a clone's original, or take over even if another manager serves or has newer changes, which are then lost",
  );
}

function statusLines(status: ClusterStatusResponse__Output, nowMs: number): [string, string][] {
  const warnings = status.warnings.map((warning): [string, string] => ["warning", warning]);
  const state: [string, string] = ["state", clusterStateText(status, nowMs)];
  if (status.state === "alone") return [state, ...warnings];
  return [
    state,
    ["role", status.role],
    ["hosts", `${status.nodes}, of which ${status.managers} ${status.managers === 1 ? "is a manager" : "are managers"}`],
    ["managers", status.managerAddresses.join(", ")],
    ["cluster", status.clusterId],
    ["node", status.nodeId],
    ["revision", status.revision],
    ...status.notes.map((note): [string, string] => ["note", note]),
    ...warnings,
  ];
}

function registerStatus(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "status",
    summary: "Show this host's view of the cluster, when it last synced, and any problems",
    examples: ["weft cluster status", "weft cluster status --format '{{.State}}'"],
    async run(session) {
      const status = await session.client.call("cluster", "Status", {});
      session.printObject(clusterDocument(status), () => facts(statusLines(status, Date.now())));
    },
  });
}
