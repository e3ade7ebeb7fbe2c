// Checks that Docker and Weft find each other, and says what a container gets.

import { basename, dirname } from "node:path";
import { isService } from "../../api/start-command.ts";
import { WeftError } from "../../base/errors.ts";
import { parted, say } from "../../base/phrase.ts";
import { versionNumber } from "../../base/versions.ts";
import { DOCKER_PLUGIN } from "../../config/defaults.ts";
import { type Answers, type Examined, type Finding, note, problem } from "./check.ts";

/** The first kernel with nftables tables that end with their owner. */
const NAMES_KERNEL = versionNumber("5.12");

interface Network {
  readonly Id: string;
  readonly Driver: string;
}

interface Container {
  readonly Names: readonly string[];
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, { readonly NetworkID: string }>> | null } | null;
}

export async function docker({ daemon, settings, host }: Examined): Promise<Finding[] | null> {
  // If systemd holds the socket of either, a request would start it.
  const { api, plugin } = settings.docker;
  if (!host.isDockerRunning(api)) {
    const why = host.whyDockerIsHidden(api);
    return why && [note(...parted(say`\`driver: weft\` and observation don't work, because ${why}`))];
  }
  if (daemon instanceof WeftError || !host.isRoot) return null;
  const ask = <T>(path: string): Promise<T> => host.askSocket(api, "GET", path) as Promise<T>;
  const answers = await Promise.all([
    ask<{ Version: string }>("/version"),
    ask<Network[]>("/networks"),
    ask<Container[]>("/containers/json"),
  ]).catch((error: Error) => error);
  const isFound = await host.askSocket(plugin ?? DOCKER_PLUGIN, "POST", "/Plugin.Activate").then(
    () => true,
    () => false,
  );
  const hasUnit = isService(settings.socket, (path) => host.names(dirname(path)).includes(basename(path)));
  const asService = hasUnit ? "run `systemctl enable --now weft-docker.socket` and restart Weft" : "run `weft daemon --install`";
  const toFind = `${asService}, or start it with --set docker.plugin=${DOCKER_PLUGIN}`;
  if (answers instanceof Error) {
    const text = `Docker's API doesn't answer at ${api} (${answers.message}), so Weft can't read container names and labels`;
    return isFound ? [problem(text, "check `docker ps`, and the setting docker.api")] : null;
  }
  const [{ Version }, networks, containers] = answers;
  const own = networks.filter(({ Driver }) => Driver === "weft").map(({ Id }) => Id);
  if (!isFound) return [(own.length > 0 ? problem : note)("Docker can't find Weft, so `driver: weft` doesn't work", toFind)];
  if (/^29\.0\.[0-2]$/.test(Version)) return [problem(`Docker ${Version} crashes with every network plugin`, "upgrade Docker")];
  const unknown = containers
    .filter(({ NetworkSettings }) => Object.values(NetworkSettings?.Networks ?? {}).some(({ NetworkID }) => own.includes(NetworkID)))
    .map(({ Names }) => (Names.find((name) => name.lastIndexOf("/") === 0) ?? "").slice(1))
    .filter((name) => !daemon.containers.includes(name));
  const unnamed = `Weft can't resolve the names of these containers, so only their aliases work: ${unknown.join(", ")}`;
  return [
    ...(unknown.length === 0 ? [] : [note(unnamed, "rename the sandboxes that have these names, or restart the containers")]),
    whatItGets(daemon, Version, versionNumber(host.read("/proc/sys/kernel/osrelease") ?? "") >= NAMES_KERNEL),
  ];
}

function whatItGets({ info }: Answers, version: string, hasNames: boolean): Finding {
  const { state = "alone", role } = info.status?.cluster ?? {};
  const overlay = state === "alone" ? "an overlay on this host" : "an encrypted overlay of the cluster";
  const onWorker = `${overlay} if its network also has \`ipam: { driver: weft }\` (otherwise a bridge on this host)`;
  const network = info.underlay.length === 0 ? "a bridge on this host" : role === "worker" ? onWorker : overlay;
  const names = hasNames ? "Docker's and Weft's names" : "Weft's names only with --dns 127.0.0.12, because Linux is older than 5.12";
  return note(
    `with \`driver: weft\`, a container of Docker ${version} gets ${network}, ${names}, and its ports and outbound traffic through Weft`,
    "see docs/labels.md for its labels and options",
  );
}
