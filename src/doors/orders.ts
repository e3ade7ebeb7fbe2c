// What an issuer needs of the outside world, for the cluster's domains or this host's own: the checks before an order, the order itself
// with each kind of challenge, and the remedy if it fails.
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { someOf } from "../base/text.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import type { Config } from "../config/load.ts";
import { isPrivateAddress } from "../net/address.ts";
import { HTTP_PORT, HTTPS_PORT } from "../records/domains.ts";
import { type Outcome, order, thumbprintOf } from "./certificates/acme.ts";
import { checkAuthorization } from "./certificates/challenges.ts";
import { accessTo, type DnsZone, zoneOf, zonesIn } from "./certificates/dns-zones.ts";
import { type Authority, orderMsFor } from "./certificates/issuer.ts";
import { findLego, type LegoOrder, orderWithLego, whyNoHook, whyNoLego } from "./certificates/lego.ts";
import type { Probe, Surroundings } from "./certificates/reach.ts";
import { isUnvalidated, OF_PROVIDER, USE_DNS } from "./certificates/refusals.ts";
import { Certificates } from "./certificates/rows.ts";
import type { DoorHostView } from "./cluster/hosts.ts";
import { type Caddy, type User, userWith } from "./process/caddy.ts";

/** How long other hosts' doors get to learn of an order, if the issuer can't ask them. */
const SPREAD_MS = 2000;
/** A host passes each connection to one of the doors. */
const PROBES_PER_DOOR = 5;

export interface OrdersOptions {
  readonly config: Pick<Config, "stateDir" | "acme" | "door">;
  readonly rows: DoorRows;
  /** The rows whose DNS providers count. */
  readonly zoneRows: () => readonly DoorRows[];
  readonly hosts: () => readonly DoorHostView[];
  /** The cluster's other hosts, which `hosts` lacks for a host's own domains. */
  readonly otherHosts: () => readonly DoorHostView[];
  readonly isHostOnly: (name: string) => boolean;
  /** Reports whether the name is that of a separate copy's site, and of the cluster's project too. */
  readonly isOfNamesake: (name: string) => boolean;
  /** The warning about a firewall on this host that drops visitors of this port of the door. */
  readonly firewall: (port: number) => string | null;
  readonly nameServers: () => readonly string[];
  readonly caddy: () => Caddy;
  readonly caddyUser: User;
  /** Resolves when this host's doors agree with the rows. */
  readonly follow: () => Promise<void>;
  readonly signal: AbortSignal;
}

/** Node's modules for DNS and HTTPS would delay each start. */
const reach = (): Promise<typeof import("./certificates/reach.ts")> => import("./certificates/reach.ts");

export function authorityFor(options: OrdersOptions): Authority {
  const { config, rows, zoneRows, hosts, nameServers, signal } = options;
  const { acme } = config;
  const here = (): string => `host ${hosts().find(({ isSelf }) => isSelf)?.name}`;
  const surroundings = (port: number): Surroundings => ({
    nameServers: nameServers(),
    hosts: hosts().map((host) => (host.isSelf ? { ...host, firewall: options.firewall(port) } : host)),
  });
  const whyNoTlsAlpn = (): string | null => whyNoLego(config, here());

  async function untilDoorsAnswer(names: readonly string[], probe: Probe): Promise<void> {
    await options.follow();
    const hasDoor = (host: DoorHostView): boolean =>
      !host.isDown && (host.mayBeDoor || host.hasOwnDoor === true) && host.caddy !== undefined;
    const count = names.every(options.isHostOnly) ? 0 : options.otherHosts().filter(hasDoor).length;
    if (count === 0) return;
    if (!acme.check) return await delay(SPREAD_MS, undefined, { signal });
    const { untilAnswered } = await reach();
    await Promise.all(names.map((name) => untilAnswered(name, probe, nameServers(), PROBES_PER_DOOR * (count + 1), signal)));
  }

  async function withLego(rest: Pick<LegoOrder, "name" | "accountKey" | "dns" | "present">): Promise<Outcome> {
    const [program, lack] = [findLego()!, whyNoLego(config, here())];
    if (lack !== null) return lack;
    const { directory, root, uid } = acme;
    return await orderWithLego({ ...rest, program, directory, root, signal, user: userWith(uid), timeoutMs: orderMsFor(rest.dns) });
  }

  const accessFor = ({ zone }: DnsZone): LegoOrder["dns"] => zoneRows().flatMap((one) => accessTo(one, zone) ?? [])[0] ?? null;

  return {
    zones: () => zoneRows().flatMap(zonesIn),
    whyNoTlsAlpn,
    follow: options.follow,
    askWindow: async (certificate) => await (await import("./certificates/renewal-info.ts")).askWindow(certificate, { ...acme, signal }),

    async whyUnreachable(name, thumbprint, challenge) {
      if (challenge === "dns-01") {
        const zone = zoneOf(zoneRows().flatMap(zonesIn), name);
        const dns = zone && accessFor(zone);
        if (!dns) return `${here()} can't read the credentials of the DNS provider: store them again with \`weft domain dns set\``;
        const whyNot = dns.hook === "" ? null : await whyNoHook(dns.hook, userWith(acme.uid));
        return whyNoLego(config, here()) ?? (whyNot && `on ${here()}, ${whyNot}`);
      }
      if (!acme.check) return null;
      const [probe, port]: [Probe, number] =
        challenge === "http-01" ? [{ thumbprint }, HTTP_PORT] : [{ keyAuthorization: checkAuthorization(thumbprint) }, HTTPS_PORT];
      // If the authority has failed for a new name, its DNS probably still leads elsewhere. The check notices at once when that changes.
      const certificates = new Certificates(rows);
      const { failures, isWanted, notBefore } = certificates.orderOf(name);
      const triesRouter = failures === 0 || (isWanted && notBefore === null) || certificates.forName(name) !== undefined;
      // A router's address may lead to any of the hosts behind it.
      const apart = (): DoorHostView[] => options.otherHosts().filter((host) => !host.public?.isNear);
      const others = options.isHostOnly(name) ? apart() : [];
      const isOfNamesake = options.isOfNamesake(name);
      return await (await reach()).whyUnreachable(name, probe, { ...surroundings(port), triesRouter, others, isOfNamesake });
    },

    async order(names, accountKey, take) {
      await untilDoorsAnswer(names, { thumbprint: thumbprintOf(accountKey), isOrdered: true });
      const folder = join(config.stateDir, "clerk");
      await order(names, { ...acme, user: options.caddyUser, caddy: options.caddy(), folder, signal, accountKey }, take);
    },

    async orderOne(name, accountKey, zone) {
      const dns = zone && accessFor(zone);
      if (zone !== null && dns === null) return `${OF_PROVIDER}zone ${zone.zone} has just been removed`;
      const present: LegoOrder["present"] = async (keyAuthorization, over) => {
        const certificates = new Certificates(rows);
        if (dns !== null) {
          const { untilPropagated } = await import("./certificates/propagation.ts");
          const wasMissed = certificates.orderOf(name).unvalidated === "dns-01";
          return await untilPropagated({ name, keyAuthorization, wasMissed }, dns, nameServers(), over);
        }
        await certificates.commit(certificates.putOrder(name, { keyAuthorization }));
        await untilDoorsAnswer([name], { keyAuthorization });
      };
      return await withLego({ name, accountKey, dns, present });
    },

    async remedy(name, error, zone) {
      const again = "run `weft domain dns set` again";
      if (zone !== null && error.startsWith(OF_PROVIDER))
        return `Check that the zone is ${zone.zone}, correct the credentials, and ${again}`;
      if (!isUnvalidated(error)) return "";
      if (zone !== null)
        return `Check that this provider serves the public zone ${zone.zone}. If its name servers are slow, ${again} with a longer --wait`;
      const addresses = await (await reach()).addressesOf(name, nameServers()).catch((): string[] => []);
      return portRemedy(name, addresses, whyNoTlsAlpn());
    },
  };
}

/** `addresses`: those of the name, as this host sees them. With split-horizon DNS, the authority sees others. */
export function portRemedy(name: string, addresses: readonly string[], whyNoTlsAlpn: string | null): string {
  const open = `open TCP port 80${whyNoTlsAlpn === null ? " or 443" : ""} to the internet, also in the router or security group`;
  const lack = whyNoTlsAlpn === null ? "" : `. Port 443 would do for TLS-ALPN-01, but ${whyNoTlsAlpn}`;
  if (addresses.length > 0 && addresses.every(isPrivateAddress))
    return `${name} resolves to ${someOf(addresses)}, which a public CA can't reach on a LAN, a VPN or behind carrier-grade NAT: ${USE_DNS}. If the name has a public address outside, ${open}${lack}`;
  return `Check the name's public DNS records, and ${open}. If you can't, as behind carrier-grade NAT, ${USE_DNS}${lack}`;
}
