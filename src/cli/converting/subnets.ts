// Keeps the subnets that Docker has chosen, because pg_hba.conf, trusted proxies and firewall rules may name them. A new network often
// gets another one, and before Docker 27 always does.
//
// The subnet isn't written into the files: after a later `down`, another project could take it, and `up` would fail. Nor can Compose be
// given it just once, because it would then take the network for changed. So Compose creates the network, and Weft replaces that with a
// copy that only differs in its subnets.
import { hasCode } from "../../base/errors.ts";
import { isIpv6 } from "../../net/text.ts";
import { BRIDGE } from "../compose/config.ts";
import { type Docker, type Network, subnetsOf } from "../compose/docker.ts";
import type { Plan, Side } from "./plan.ts";

type Planned = Plan["networks"][number];

const subnetsAt = (planned: Planned, side: Side): string[] => (side === "to" && planned.keptSubnets) || planned.subnets;

/** The planned networks that lack one of their subnets. */
function renumbered(plan: Plan, side: Side, live: readonly Network[]): (readonly [Planned, Network])[] {
  return plan.networks.flatMap((planned) => {
    const now = live.find(({ Name }) => Name === planned.name);
    return now === undefined || subnetsAt(planned, side).every((one) => subnetsOf(now).includes(one)) ? [] : [[planned, now] as const];
  });
}

/** Call this while the containers are stopped. Reports whether it has removed a network, so that they must be recreated. */
export async function restoreSubnets(docker: Docker, plan: Plan, side: Side): Promise<boolean> {
  // A cluster chooses its own subnets.
  const wrong = renumbered(plan, side, await docker.networks()).filter(([, now]) => now.IPAM.Driver === BRIDGE.ipam);
  // Two networks may have swapped theirs.
  for (const [, { Id }] of wrong) await docker.call("DELETE", `/networks/${Id}`);
  for (const [planned, { Name, Driver, Internal, Attachable, EnableIPv4, EnableIPv6, Options, Labels, IPAM }] of wrong) {
    const subnets = subnetsAt(planned, side);
    const restored = subnets.map((Subnet) => IPAM.Config?.find((pool) => pool.Subnet === Subnet) ?? { Subnet });
    const ofNewFamily = (IPAM.Config ?? []).filter(({ Subnet = "" }) => subnets.every((one) => isIpv6(one) !== isIpv6(Subnet)));
    const Config = [...restored, ...ofNewFamily];
    const copy = { Name, Driver, Internal, Attachable, EnableIPv4, EnableIPv6, Options, Labels, IPAM: { ...IPAM, Config } };
    // If another network has taken a subnet, Compose creates this one again.
    await docker.call("POST", "/networks/create", copy).catch((error) => (hasCode(error, "FORBIDDEN") ? null : Promise.reject(error)));
  }
  return wrong.length > 0;
}

/** Says which subnets have changed nevertheless. `isUndone`: the project is about to go back, and gets its old ones again. */
export async function subnetChanges(docker: Docker, plan: Plan, isUndone: boolean): Promise<string[]> {
  return renumbered(plan, "from", await docker.networks()).map(([{ name, subnets }, now]) => {
    const change = isUndone ? `The new network ${name} didn't have` : `The network ${name} no longer has`;
    const lost = subnets.filter((one) => !subnetsOf(now).includes(one));
    return `${change} ${lost.join(" and ")}. Check any firewall rule or setting that names it.`;
  });
}
