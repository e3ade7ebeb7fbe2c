// Lets clients outside reach all ports of a network's sandboxes through this host, if they have a route to it (`weft network expose`), and
// ends that (`hide`).
//
//   client ─ uplink ─ this host ─ sandboxes of a bridge network, or an overlay's on all hosts
//
// The allowed clients are stored in the network's record, so the host's rules let the same clients in after a restart. Packets from this
// host's other networks are still refused.

import { forbidden, invalidArgument } from "../../../base/errors.ts";
import { containsPrefix, formatPrefix, type Prefix, parsePrefix } from "../../../net/prefix.ts";
import { isIpv6 } from "../../../net/text.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { policyOf } from "../../../records/roles.ts";
import { networkKey } from "../../../store/keys.ts";
import { requireRules } from "../../apply/host-rules.ts";
import { settle } from "../../apply/settle.ts";
import { inboundRoutes } from "../../plan/exposure.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import type { ExposedNetwork } from "../../types.ts";
import { firewallWarnings } from "../../views/firewalls.ts";
import { findNetwork, heldNetwork } from "../../views/networks.ts";
import { withDefaultBridge } from "../networks/idle-bridge.ts";
import { joinHeld, leaveUnused, requireHost } from "./host.ts";
import { otherHostsOf } from "./meeting.ts";

const EVERYBODY = ["0.0.0.0/0", "::/0"];

/** `from`: prefixes, which replace those of the last call. None: all addresses. */
export async function exposeNetwork(context: Context, reference: string, from: readonly string[]): Promise<ExposedNetwork> {
  const { id } = findNetwork(context, reference);
  const exposeHeld = async (): Promise<NetworkRecord> => {
    const before = heldNetwork(context, id, reference);
    refuseClosed(context, before);
    const exposed = clientsOf(before, from);
    if (before.host === undefined && context.drivers.get(before.driver).admitsHosts !== undefined) {
      await requireHost(context, before);
      return await joinHeld(context, before, { exposed });
    }
    return await store(context, before, { ...before, exposed });
  };
  const network = await withDefaultBridge(context, [{ id }], () => context.locks.run([exclusive(networkLock({ id }))], exposeHeld));
  await otherHostsOf(context).meet([network]);
  context.log("info", "network exposed", { name: network.name, to: network.exposed });
  return { network, routes: await inboundRoutes(context, network), warnings: firewallWarnings(context, [network]) };
}

export async function hideNetwork(context: Context, reference: string): Promise<NetworkRecord> {
  const { id } = findNetwork(context, reference);
  const network = await context.locks.run([exclusive(networkLock({ id }))], async () => {
    const before = heldNetwork(context, id, reference);
    if (before.exposed === undefined)
      throw forbidden(`network ${before.name} isn't exposed on this host: run \`weft network expose\` first`);
    const { exposed, ...hidden } = before;
    return await store(context, before, hidden);
  });
  await leaveUnused(context, [id]);
  context.log("info", "network hidden", { name: network.name });
  return network;
}

/** The caller holds the network. */
async function store(context: Context, before: NetworkRecord, after: NetworkRecord): Promise<NetworkRecord> {
  await commitThenApply(context, {
    what: `the clients of network ${before.name}`,
    commit: () => commit(context, [put(networkKey(before.id), after)]),
    apply: async () => {
      await settle(context);
      await requireRules(context);
    },
    remedy: "run the command again",
  });
  return after;
}

function refuseClosed({ drivers }: Context, network: NetworkRecord): void {
  const { name, internal, configOnly, driver } = network;
  const refuse = (why: string): never => {
    throw forbidden(`network ${name} can't be exposed, because ${why}`);
  };
  if (configOnly) refuse("it only holds settings for other networks: expose one of those");
  if (internal) refuse("it is internal: create it without --internal");
  if (network.ingress || policyOf(network).isAutomatic) refuse("sandboxes can't be reached through it: expose their own networks");
  const { joinsHost, admitsHosts } = drivers.get(driver);
  if (driver === "ipvlan" && joinsHost(network)) refuse("all clients on its parent with a route can reach it already");
  if (!joinsHost(network) && admitsHosts === undefined) refuse(`this host has no routes to sandboxes of driver ${driver}`);
}

/** Without prefixes inside others, which the kernel refuses. */
function clientsOf({ name, enableIpv4, enableIpv6 }: NetworkRecord, from: readonly string[]): string[] {
  const given = (from.length === 0 ? EVERYBODY : from).map((text) =>
    parsePrefix(text.includes("/") ? text : `${text}/${isIpv6(text) ? 128 : 32}`, "--from"),
  );
  const prefixes = given.filter(({ family }) => (family === 4 ? enableIpv4 : enableIpv6));
  const other = given.find((prefix) => !prefixes.includes(prefix));
  if (from.length > 0 && other !== undefined) {
    throw invalidArgument(
      `${formatPrefix(other)} can't reach network ${name}, which has no IPv${other.family}: use IPv${other.family === 4 ? 6 : 4} addresses`,
    );
  }
  const isCovered = (one: Prefix, index: number): boolean =>
    prefixes.some((wider, at) => at !== index && containsPrefix(wider, one) && (wider.length < one.length || at < index));
  return prefixes.filter((one, index) => !isCovered(one, index)).map(formatPrefix);
}
