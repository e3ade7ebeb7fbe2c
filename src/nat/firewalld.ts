// Keeps the gateways of Docker's networks in firewalld's zone `docker`, where Docker puts its own bridges. That zone allows outbound
// traffic and access to the host. Published ports need nothing, because firewalld accepts translated connections, unless it is strict
// (strict-ports.ts).
//
// Like Docker, Weft only changes the runtime configuration, and repeats that after a reload. A gateway that is in another zone stays there.
// Requests go through busctl, because firewall-cmd needs half a second to start.
import { type Iptables, run } from "./iptables.ts";
import type { Nft } from "./nft.ts";
import { isStrictFirewalld } from "./strict-ports.ts";

const ZONE = "docker";
const SERVICE = "org.fedoraproject.FirewallD1";

/** Calls a method for zones, and returns the strings in its answer. */
async function call(method: string, ...strings: string[]): Promise<string[]> {
  const argv = ["--auto-start=no", "--", "call", SERVICE, "/org/fedoraproject/FirewallD1", `${SERVICE}.zone`, method];
  const answer = await run("busctl", [...argv, ...(strings.length === 0 ? [] : ["s".repeat(strings.length), ...strings])]);
  return Array.from(answer.matchAll(/"([^"]+)"/g), ([, text]) => text!);
}

/** The interfaces in the zone. Null: Docker hasn't created it. */
const members = async (): Promise<string[] | null> => ((await call("getZones")).includes(ZONE) ? await call("getInterfaces", ZONE) : null);

/** Reports whether firewalld has rules here. The system bus would also reach one that manages another network namespace. */
async function isRunning(nft: Pick<Nft, "list">, iptables: Iptables): Promise<boolean> {
  for (const chain of ["inet firewalld filter_FORWARD", "ip filter FORWARD_direct"])
    if ((await nft.list(`chain ${chain}`)) !== "") return true;
  return iptables.hasLegacy(4) && (await iptables.read({ family: 4, backend: "legacy" })).has("FORWARD_direct");
}

export interface ZoneMember {
  readonly zone: string;
  /** An interface's name, or a subnet. */
  readonly member: string;
}

/** Returns those of these interfaces and subnets that are in another zone than Docker's. */
export async function zonesOf(members: readonly string[], nft: Pick<Nft, "list">, iptables: Iptables): Promise<ZoneMember[]> {
  if (!(await isRunning(nft, iptables))) return [];
  const zones = await Promise.all(members.map((one) => call(one.includes("/") ? "getZoneOfSource" : "getZoneOfInterface", one)));
  return zones.flatMap(([zone = ZONE], at) => (zone === ZONE ? [] : { zone, member: members[at]! }));
}

export class DockerZone {
  /** Whether firewalld had `StrictForwardPorts=yes` when the zone was last checked. */
  isStrict = false;
  readonly #nft: Pick<Nft, "list">;
  readonly #iptables: Iptables;
  /** The gateways that were last asked for. */
  #gateways: readonly string[] = [];
  #isKnown = false;

  constructor(nft: Pick<Nft, "list">, iptables: Iptables) {
    this.#nft = nft;
    this.#iptables = iptables;
  }

  /** Call this when firewalld may have started or reloaded. */
  changed(): void {
    this.#isKnown = false;
  }

  /** Adds these gateways, and removes earlier ones. Reports whether that has changed the zone. Call it only once at a time. */
  async follow(gateways: readonly string[]): Promise<boolean> {
    const gone = this.#gateways.filter((name) => !gateways.includes(name));
    const isSame = this.#isKnown && gone.length === 0 && gateways.length === this.#gateways.length;
    if (isSame || gateways.length + gone.length === 0) return false;
    const present = (await isRunning(this.#nft, this.#iptables)) ? await members() : null;
    this.isStrict = gateways.length > 0 && (await isStrictFirewalld((what) => this.#nft.list(what)));
    let isChanged = false;
    if (present !== null) {
      isChanged = await remove(gone, present);
      for (const name of gateways) {
        if (present.includes(name) || (await call("getZoneOfInterface", name)).length > 0) continue;
        await call("addInterface", ZONE, name);
        isChanged = true;
      }
    }
    [this.#gateways, this.#isKnown] = [gateways, true];
    return isChanged;
  }
}

async function remove(gateways: readonly string[], present: readonly string[]): Promise<boolean> {
  const found = gateways.filter((name) => present.includes(name));
  for (const name of found) await call("removeInterface", ZONE, name);
  return found.length > 0;
}

/** Removes these gateways from the zone. Returns false if it has none of them. */
export const leaveDockerZone = async (gateways: readonly string[], nft: Pick<Nft, "list">, iptables: Iptables): Promise<boolean> =>
  gateways.length > 0 && (await isRunning(nft, iptables).catch(() => false)) && (await remove(gateways, (await members()) ?? []));
