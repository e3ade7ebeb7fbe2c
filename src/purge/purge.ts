// `weft daemon --purge`: removes everything from the host that daemons of this state directory have created, whatever state it is in. No
// daemon is involved; a running one makes the purge fail, because it would restore what is removed.
//
//   programs ─> etcd ─> settings for forwarding and accept_ra ─> interfaces in users' namespaces ─> sandboxes' namespaces ─> gateways'
//   interfaces
//   ─> routes ─> nftables table ─> socket ─> state directory
//
// The state directory is removed last, so a failed purge can be repeated. Programs in sandboxes that Weft didn't start aren't ended: they
// are named, and lose their interfaces.

import { existsSync, lstatSync, readdirSync, readFileSync, rmdirSync, rmSync, unlinkSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join, resolve } from "node:path";
import { forbidden, orNull } from "../base/errors.ts";
import { SERVES_HOST } from "../base/platform.ts";
import {
  cniPaths,
  connectionsPath,
  DEFAULT_SOCKET,
  DEFAULT_STATE_DIR,
  flowsPath,
  groupsPath,
  openNamesPath,
  vethsPath,
  waitingPath,
} from "../config/defaults.ts";
import { FRONT_TABLE } from "../dns/fronts.ts";
import { endHelpers } from "../dns/helper/processes.ts";
import { DNS_TABLE } from "../dns/listeners.ts";
import { HostFiles } from "../docker/image/host-files.ts";
import { endAnchorHolder } from "../nat/anchor-holder.ts";
import { CLOSURES } from "../nat/bridge-closures.ts";
import { GUARD, guardRules, hasGuard } from "../nat/bridge-guard.ts";
import { HostClaim } from "../nat/claim.ts";
import { removeDockerChains } from "../nat/docker-chain.ts";
import { leaveDockerZone } from "../nat/firewalld.ts";
import { Forwarding } from "../nat/forwarding.ts";
import { hostIptables } from "../nat/iptables.ts";
import { LAST_CHAIN } from "../nat/iptables-rules.ts";
import { Nft } from "../nat/nft.ts";
import { NO_RULES } from "../nat/rules.ts";
import { TABLE } from "../nat/table.ts";
import { Programs } from "../netns/programs.ts";
import type { Native } from "../ports/native.ts";
import { isOfRange } from "../routes/changes.ts";
import { endLeftMember } from "../store/etcd-server/server.ts";
import { STORE_FILE } from "../store/lmdb.ts";
import { removeDockerNetworks } from "./docker-networks.ts";
import { findLeftovers } from "./leftovers.ts";
import { endPrograms, remaining } from "./programs.ts";

export interface PurgeOptions {
  readonly stateDir: string;
  readonly socket: string;
  /** The socket for Docker; null: none. */
  readonly dockerSocket: string | null;
  /** The socket of Docker's API. Absent: Docker isn't asked. */
  readonly dockerApi?: string;
  readonly native: Native;
  /** Called with a line for everything that was removed or couldn't be. */
  readonly say: (line: string) => void;
}

/** Reports whether everything was removed. Throws FORBIDDEN while a daemon is running. */
export async function purge(options: PurgeOptions): Promise<boolean> {
  const { stateDir, socket, native } = options;
  // Held until the end, so no daemon can start in the meantime.
  const lock = existsSync(stateDir) ? native.lockFile(join(stateDir, "lock")) : undefined;
  if (lock === null) {
    const pid = readFileSync(join(stateDir, "lock"), "utf8").trim();
    throw forbidden(`a weft daemon (pid ${pid}) uses state directory ${stateDir}: stop it first`);
  }
  try {
    if (await answers(socket)) throw forbidden(`a weft daemon serves on ${socket}: stop it first, or specify its --socket and --state-dir`);
    return await purgeLocked(options);
  } finally {
    if (lock !== undefined) await native.closeFd(lock);
  }
}

async function purgeLocked({ stateDir, socket, dockerSocket, dockerApi, native, say }: PurgeOptions): Promise<boolean> {
  let whole = true;
  const step = async (what: string, work: () => unknown): Promise<void> => {
    try {
      if ((await work()) === false) return;
      say(`removed ${what}`);
    } catch (error) {
      whole = false;
      say(`could not remove ${what}: ${(error as Error).message}`);
    }
  };

  const claim = new HostClaim(native, "weft daemon --purge");
  const owner = claim.take();
  if (owner !== null) say(`keeping the nftables table ${TABLE} and the forwarding settings: ${owner}`);
  const nft = new Nft(native);
  const rules = await nft.listTable().catch(() => "");
  const links = await native.links(null);
  const { gateways, foreign, sandboxes, membership, damage } = await findLeftovers(stateDir, links, rules);
  if (damage !== null) say(`cannot read the store (${damage}): removing what the kernel shows`);

  await step("the cluster's etcd on this host", () => endLeftMember(stateDir));
  await step("the DNS helper", () => endHelpers(stateDir));
  const folder = join(stateDir, "netns");
  const ended = await endPrograms(new Programs(native, stateDir), sandboxes, namespacesIn(folder));
  if (ended.length > 0) say(`ended the programs of sandboxes: ${ended.join(", ")}`);

  if (owner === null)
    await step("the forwarding settings that Weft changed", () => new Forwarding(stateDir).restore(links, async () => rules));
  await step("the nftables table weft_anchor", () => endAnchorHolder(stateDir));
  for (const { namespacePath, interfaceNames } of foreign) {
    if (native.namespaceInode(namespacePath) === null) continue;
    // A kernel that refuses this has none.
    await native.setReturnRoutes(namespacePath, []).catch(() => {});
    for (const name of interfaceNames) await step(`interface ${name} in ${namespacePath}`, () => native.deleteLink(namespacePath, name));
    for (const table of [DNS_TABLE, FRONT_TABLE])
      await step(`name service in ${namespacePath}`, () => native.removeLoopbackService(namespacePath, table));
  }
  // The other ends of veths disappear with it.
  const veths = vethsPath(stateDir);
  if (existsSync(veths)) await step("the programs on the host's interfaces", () => native.releaseUplinks());
  await step(`network namespace ${veths}`, () => (existsSync(veths) ? native.deleteNamespace(veths) : false));
  for (const path of namespacesIn(folder)) {
    const isNamespace = native.namespaceInode(path) !== null;
    const left = isNamespace ? remaining(path) : null;
    if (left !== null) {
      // The namespace exists as long as these programs do, so our interfaces in it have to be removed one by one.
      say(left);
      const taps = (await native.links(path)).filter(({ kind }) => kind === "tun");
      for (const { name } of taps) await step(`interface ${name} in ${path}`, () => native.deleteLink(path, name));
    }
    await step(`network namespace ${path}`, () => (isNamespace ? native.deleteNamespace(path) : unlinkSync(path)));
  }
  await step("the interfaces in firewalld's zone docker", () => leaveDockerZone([...gateways], nft, hostIptables));
  for (const name of gateways) await step(`interface ${name}`, () => native.deleteLink(null, name));
  if (owner === null) await step("routes to other hosts", () => removeRoutes(native));
  if (owner === null) await step(`iptables chain ${LAST_CHAIN}`, () => removeDockerChains(hostIptables, nft));
  // After the interfaces: if the store is damaged, the table shows which interfaces are ours, even for another purge if this one is killed.
  await step(`nftables table ${TABLE}`, () => (rules === "" || owner !== null ? false : nft.apply(NO_RULES)));
  for (const tables of owner === null ? [GUARD, CLOSURES] : [])
    await step(`nftables tables ${tables.name}`, async () => (await hasGuard(nft, tables.name)) && nft.apply(guardRules(tables, [])));
  claim.release();
  await step(`socket ${socket}`, () => removeSocket(socket));
  // Another daemon may be serving Docker there.
  if (dockerSocket !== null && !(await answers(dockerSocket))) {
    if (dockerApi !== undefined) await removeDockerNetworks(dockerSocket, dockerApi, say);
    await step(`socket ${dockerSocket}`, () => (existsSync(dockerSocket) ? unlinkSync(dockerSocket) : false));
  }
  // A daemon with another directory may be running beside Weft's container.
  if (whole && (SERVES_HOST || stateDir === DEFAULT_STATE_DIR))
    await step("the files that Weft's container has put on the host", () => new HostFiles().remove());
  if (whole) await step(`state directory ${stateDir}`, () => removeFolder(stateDir));
  else say(`keeping the state directory ${stateDir}: run this again`);
  if (membership !== null) say(membership);
  return whole;
}

/** Removes the routes to other hosts' ranges, some of which use the host's own interfaces. Returns false if there are none. */
async function removeRoutes(native: Native): Promise<boolean> {
  const left = (await native.routing(null)).routes.filter(isOfRange);
  const found = left.map(({ destination, gateway, metric }) => ({
    destination,
    ...(gateway === null ? {} : { gateway }),
    ...(metric === null ? {} : { metric }),
  }));
  if (found.length > 0) await native.deleteRoutes(null, found);
  return found.length > 0;
}

function answers(path: string): Promise<boolean> {
  return new Promise((done) => {
    const client = connect(path);
    client.once("connect", () => {
      client.destroy();
      done(true);
    });
    client.once("error", () => done(false));
  });
}

function namespacesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];
}

/** Returns false if it doesn't exist. */
function removeSocket(path: string): boolean {
  const there = lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true;
  if (there) rmSync(path);
  const flows = flowsPath(path);
  for (const file of [flows, connectionsPath(flows), waitingPath(flows), groupsPath(flows), openNamesPath(path)])
    rmSync(file, { force: true });
  for (const beside of Object.values(cniPaths(path))) rmSync(beside, { recursive: true, force: true });
  // This folder is also ours, whatever the socket: the lock for the host's rules is there (nat/claim.ts).
  const folder = dirname(DEFAULT_SOCKET);
  // It stays if it isn't empty, or is root's while this daemon was rootless.
  orNull(() => rmdirSync(folder));
  return there;
}

/** Returns false if it doesn't exist. If something is mounted on the folder, only its contents are removed. */
function removeFolder(path: string): boolean {
  if (!existsSync(path)) return false;
  const mounts = readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .flatMap((line) => line.split(" ")[4] ?? []);
  const whole = resolve(path);
  const inside = mounts.find((mount) => mount.startsWith(`${whole}/`));
  if (inside !== undefined) throw new Error(`${inside} is mounted in it: unmount it`);
  if (!mounts.includes(whole)) rmSync(whole, { recursive: true });
  else for (const name of readdirSync(whole)) rmSync(join(whole, name), { recursive: true });
  return true;
}

/**
 * Removes the gateways' interfaces of a store that was moved away to start without networks. They would keep their names and subnets from
 * new networks. The sandboxes' namespaces are removed later (controller/upkeep/restore.ts). To be called before the store is opened.
 * Returns the names of the interfaces.
 */
export async function removeOrphanedGateways(stateDir: string, native: Native): Promise<readonly string[]> {
  const store = join(stateDir, STORE_FILE);
  // If the directory never had a store, the interfaces may belong to a daemon with another directory.
  if (existsSync(store) || !existsSync(`${store}-lock`)) return [];
  const rules = await new Nft(native).listTable().catch(() => "");
  const { gateways } = await findLeftovers(stateDir, await native.links(null), rules);
  for (const name of gateways) await native.deleteLink(null, name);
  return [...gateways];
}
