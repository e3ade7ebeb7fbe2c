// Finds out, before a host joins, how it and a manager reach each other: at their own addresses or at public ones, and which ports are
// closed. Those that the TCP fallback replaces only cause a note. Nothing is stored until all is well.
//
// Through an HTTP proxy, nothing is tested: the manager only sees the proxy, so the host joins as one that nobody can connect to.

import { randomBytes } from "node:crypto";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import { render } from "../../base/phrase.ts";
import { managerAt } from "../../cluster/manager-place.ts";
import { overlayAddress, placeOf } from "../../cluster/node-places.ts";
import { thisVersion, versionRefusal } from "../../cluster/protocol-number.ts";
import type { HostLocation, PublicAddress } from "../../cluster/rows.ts";
import { FIRST_SITE, locationOf, siteOf } from "../../cluster/sites.ts";
import type { CurrentHost, Reach, ReachedAt, ReachRequest } from "../../cluster/wire.ts";
import { isPrivateAddress, tryParseAddress } from "../../net/address.ts";
import { isHostAddress } from "../../net/host-address.ts";
import { resolveName } from "../../net/resolve-name.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { hostDialer } from "../../trust/dialer.ts";
import { type HttpProxy, proxyTowards } from "../../trust/http-proxy.ts";
import { isAnswered } from "../../trust/is-answered.ts";
import { Caller } from "./caller.ts";
import { currentHostOf } from "./messages.ts";
import { type OverlayProbing, shutForOverlays, shutForRoaming, whyNoCommonFamily } from "./overlay-probe.ts";
import { type Probed, whatIsShut } from "./port-probe.ts";
import { shutAtPublic } from "./public-probe.ts";

const WORD_BYTES = 16;
/** The alternative for a host whose ports others can't reach. */
const OR_ROAM = "or join with --roaming, if you can't change the firewall";
const JOIN_AGAIN = "if this host needs unencrypted networks, open its ports, run `weft cluster leave`, and join again";

/** What a manager has found when it called back, and what it says about itself. */
interface Knocked extends Probed {
  readonly addresses: readonly string[];
  readonly vxlanPort: number;
  readonly onlyEncrypted: boolean;
  readonly host: CurrentHost;
  /** The addresses that it connected from. */
  readonly callers: ReadonlySet<string>;
}

/** Throws FORBIDDEN if this host can't work with the manager. `host` null: it is too old to describe itself. */
function refuseVersion({ manager, version }: ReachRequest, host: CurrentHost | null): void {
  const refusal = versionRefusal({ ...host, who: `manager ${manager}` }, thisVersion("this host", version));
  if (refusal !== null) throw refusal;
}

async function knock(request: ReachRequest, mayUseProxy = false): Promise<Knocked> {
  const { manager, authority, secret, addresses, port, advertised, isRoaming, hasFreePorts = false } = request;
  using caller = new Caller(manager, () => ({ authority }), "manager", { mayUseProxy });
  const word = randomBytes(WORD_BYTES);
  const callers = new Set<string>();
  let other = { addresses: [] as readonly string[], vxlanPort: 0, host: "", onlyEncrypted: false };
  const ask = async (at: number): Promise<string> => {
    const { address, ...rest } = await caller.call("enrolment", "Knock", { secret, port: at, word, roaming: isRoaming });
    refuseVersion(request, currentHostOf(rest.host));
    other = rest;
    return address;
  };
  const publicPort = advertised?.clusterPort;
  const probed = await whatIsShut({ addresses, port, publicPort, word, manager, ask, callers, isRoaming, hasFreePorts });
  return { ...probed, ...other, host: currentHostOf(other.host)!, callers };
}

/** The address behind the place that the user has specified. */
async function reachedAt({ manager, authority, addresses }: ReachRequest, { id }: CurrentHost): Promise<ReachedAt | null> {
  const { host, port } = managerAt(manager, 0);
  if (tryParseAddress(host) !== null) return { address: host, clusterPort: port };
  const found = await resolveName(host);
  for (const address of addresses.flatMap((own) => found.filter((one) => isIpv6(one) === isIpv6(own))))
    if (found.length === 1 || (await isAnswered({ host: address, port, authority, peer: id }))) return { address, clusterPort: port };
  return null;
}

/** Returns the proxy without which this host can't reach the manager. Null: it needs none. */
async function neededProxy({ manager, authority }: ReachRequest): Promise<HttpProxy | null> {
  const place = managerAt(manager, 0);
  // The role in the cluster lasts, so one failed connection isn't enough.
  if (!hostDialer.isProxied(place) || (await isAnswered({ ...place, authority, peer: "manager" }))) return null;
  return proxyTowards(place.host);
}

async function reachThrough({ shown }: HttpProxy, request: ReachRequest): Promise<Reach> {
  const { manager, addresses, advertised } = request;
  if (advertised !== undefined) {
    return refused([
      `it only reaches manager ${manager} through the proxy ${shown}, so its public address can't be tested: leave out --advertise-address, or allow direct connections to the manager`,
    ]);
  }
  const { host } = await knock({ ...request, isRoaming: true }, true);
  const reason = whyNoCommonFamily(addresses, host.addresses);
  if (reason !== null) return refused([reason]);
  // A remote host knows the manager only by its public address.
  const isNear = host.public === undefined || host.addresses.includes(managerAt(manager, 0).host);
  const isRemote = siteOf(host) === FIRST_SITE ? !isNear : host.isRemote === true;
  return { shut: [], isRoaming: true, location: locationOf({ ...(isRemote && { isRemote }) }), place: manager, proxy: shown };
}

export async function findReach(request: ReachRequest, probing: OverlayProbing): Promise<Reach> {
  const proxy = await neededProxy(request);
  if (proxy !== null) return await reachThrough(proxy, request);
  const knocked = await knock(request);
  const { closed = [], isTranslated } = knocked;
  const isTcpClosed = closed.includes("TCP");
  // Nothing is expected to come in through a NAT, unless the user has said so.
  const isAsExpected = closed.length === 0 || (isTcpClosed && (isTranslated || request.advertised !== undefined));
  if (isAsExpected) return await reachAfter(request, knocked, probing);
  // A host that nobody can connect to joins like one behind a NAT.
  const reach = await reachAfter({ ...request, isRoaming: isTcpClosed }, { ...knocked, shut: [] }, probing);
  const isRepeated = (reach.bypassed ?? []).length > 0 && isTranslated;
  // With a private address, it finds the manager's site by itself once its port is open.
  const mustRejoin = isTcpClosed && !isPrivateAddress(knocked.seen);
  const bypassed = [...(isRepeated ? [] : knocked.shut), ...(reach.bypassed ?? []), ...(mustRejoin ? [JOIN_AGAIN] : [])];
  return { ...reach, bypassed, ...(!isTranslated && { isWalled: true, hasPlain: !knocked.onlyEncrypted }) };
}

/** `bypassed` has the closed UDP ports for overlays. */
async function reachAfter(request: ReachRequest, knocked: Knocked, probing: OverlayProbing): Promise<Reach> {
  const { authority, addresses, advertised } = request;
  const { host, isTranslated } = knocked;
  const reached = await reachedAt(request, host);
  if (reached === null || !isHostAddress(reached.address)) return await directReach(request, knocked, probing);
  const own = overlayAddress(addresses, host.addresses);
  if (own === null) return refused([whyNoCommonFamily(addresses, host.addresses)!]);
  const isOwnPlace = host.addresses.includes(reached.address);
  // Two providers may use the same private address, so only the certificate shows who is there.
  const answersAt = (address: string, port: number): Promise<boolean> => isAnswered({ host: address, port, authority, peer: host.id });
  const isNear = isOwnPlace || (!addresses.includes(own) && (await answersAt(own, host.clusterPort)));
  // Both are in one private network, and the call has left it and come back.
  if (isNear && !isOwnPlace && isTranslated)
    return await findReach({ ...request, manager: placeOf({ address: own, clusterPort: host.clusterPort }) }, probing);
  const reason = whyRefused(request, knocked, isNear);
  if (reason.length > 0) return refused(reason);
  const isRoaming = request.isRoaming || isTranslated || !isNear || host.isRoaming === true;
  const location = locationBehind(request, knocked, host, { isNear, isRoaming });
  if (isNear && !host.isRoaming && (advertised === undefined || !isTranslated))
    return { ...(await directReach(request, knocked, probing)), location };
  const known = host.public;
  const isKnown =
    !isNear && known !== undefined && (known.address === reached.address || (await answersAt(known.address, known.clusterPort)));
  const standard = { address: isNear ? own : reached.address, espPort: (!isNear && known?.espPort) || ESP_UDP_PORT };
  const there = isKnown ? known : { ...standard, clusterPort: isNear ? host.clusterPort : reached.clusterPort };
  const here = isTranslated ? advertised : !isNear && !request.isRoaming ? location.public : undefined;
  const isNews = !isNear && there.address === reached.address;
  const ports = await hail(request, probing, { here, there, port: host.clusterPort }, isNews ? reached : null);
  return { ...ports, isRoaming, location, place: placeOf(there) };
}

const refused = (shut: readonly string[]): Reach => ({ shut, isRoaming: false });

/** What keeps the host from joining as the user has asked. */
function whyRefused({ manager, advertised, isRoaming }: ReachRequest, { seen, shut, isTranslated }: Knocked, isNear: boolean): string[] {
  if (advertised !== undefined && advertised.address !== seen && (isTranslated || !isNear)) {
    const named = advertised.name === undefined ? advertised.address : `${advertised.address}, where ${advertised.name} leads`;
    return [
      `manager ${manager} sees this host at ${seen}, not at ${named}: advertise that address, or leave out --advertise-address. If this host has two uplinks, route its traffic to the cluster through the one that forwards its ports`,
    ];
  }
  if (shut.length === 0 || isRoaming) return [];
  if (!isTranslated) return [...shut, OR_ROAM];
  return advertised === undefined ? [] : [...shut, "or leave out --advertise-address, and join as a worker that needs no open port"];
}

/** What the new host's row says about where it is. */
function locationBehind(
  { addresses, port, advertised, isRoaming: roams }: ReachRequest,
  { seen, shut, isTranslated }: Knocked,
  manager: CurrentHost,
  { isNear, isRoaming }: { readonly isNear: boolean; readonly isRoaming: boolean },
): HostLocation {
  const isRemote = siteOf(manager) === FIRST_SITE ? !isNear : manager.isRemote === true;
  const isBeside = isNear && !isTranslated && !roams && isPrivateAddress(addresses[0]!);
  const site = isBeside && isRoaming ? siteOf(manager) : undefined;
  const address = isTranslated ? seen : addresses.find((own) => isIpv6(own) === isIpv6(seen));
  const isOpen = isRoaming && !roams && site === undefined && shut.length === 0 && address !== undefined && isHostAddress(address);
  const outside = advertised ?? (isOpen ? { address, clusterPort: port, espPort: ESP_UDP_PORT } : undefined);
  return locationOf({ ...(outside && { public: outside }), ...(site === undefined ? {} : { site }), ...(isRemote && { isRemote }) });
}

interface Ends {
  /** Undefined: this host needs no open ports. */
  readonly here: PublicAddress | undefined;
  readonly there: PublicAddress;
  /** The manager's own cluster port. */
  readonly port: number;
}

/** Tests the UDP ports between two sites, and tells the manager where it was reached. */
async function hail(request: ReachRequest, probing: OverlayProbing, { here, there, port }: Ends, reached: ReachedAt | null) {
  const { authority, secret, addresses } = request;
  const own = addresses.find((address) => isIpv6(address) === isIpv6(there.address));
  if (own === undefined) return { shut: [whyNoCommonFamily(addresses, [there.address])!] };
  using caller = new Caller(placeOf(there), () => ({ authority }), "manager");
  const bypassed = await shutAtPublic(
    probing,
    { address: own, port: request.port, public: here },
    { name: `manager ${there.address}`, address: there.address, port, public: there },
    (word, publicProbe) => caller.call("enrolment", "Hail", { secret, word, publicProbe, reached: reached ? JSON.stringify(reached) : "" }),
    request.hasFreePorts === true,
  );
  return { shut: [], bypassed };
}

/** For a manager that is called at its own addresses. */
async function directReach(request: ReachRequest, knocked: Knocked, probing: OverlayProbing): Promise<Reach> {
  const { manager, authority, secret, addresses } = request;
  const { seen, callers, vxlanPort } = knocked;
  const isRoaming = request.isRoaming || knocked.isTranslated;
  const shut = isRoaming ? [] : knocked.shut;
  if (knocked.addresses.length === 0) return { shut, isRoaming };
  const reason = whyNoCommonFamily(addresses, knocked.addresses);
  if (reason !== null || shut.length > 0) return { shut: reason === null ? [...shut, OR_ROAM] : [reason], isRoaming };
  // Overlays go to the manager's own address, which may differ from the address that the user specified.
  const address = overlayAddress(addresses, knocked.addresses)!;
  // The manager connects to the address from which this host's calls come, which may be a temporary IPv6 address.
  const own = [...(isRoaming ? [] : [seen]), ...addresses].find((one) => isIpv6(one) === isIpv6(address))!;
  const port = knocked.host.clusterPort;
  using direct = new Caller(placeOf({ address, clusterPort: port }), () => ({ authority }), "manager");
  const word = randomBytes(WORD_BYTES).toString("hex");
  // Only ESP crosses a NAT, and only as replies.
  const probe = (brief: boolean) => (isRoaming ? { publicProbe: { ports: [], listens: true, brief } } : { vxlanPort: probing.vxlanPort });
  const name = `manager ${address}`;
  const ask = async (brief = false) =>
    await direct.call("enrolment", "Hail", { secret, word, ...probe(brief) }).catch((error: Error) => {
      const isAway = error instanceof WeftError && error.code === "UNAVAILABLE" && !manager.startsWith(`${bracketed(address)}:`);
      if (!isAway) throw error;
      throw unavailable(
        `this host reaches the manager at ${manager}, but not at ${address}, where the cluster has it (${error.message}): the manager is behind a NAT or a firewall. Join through its public address, or allow TCP and UDP to ${address}`,
      );
    });
  if (isRoaming) {
    const closed = await shutForRoaming(probing, own, { address, clusterPort: port, name }, word, ask, request.hasFreePorts === true);
    return { shut: [], bypassed: closed.map((one) => render(one)), isRoaming };
  }
  const hasPlain = !knocked.onlyEncrypted;
  const kinds = hasPlain ? (["plain", "encrypted"] as const) : (["encrypted"] as const);
  const closed = (await shutForOverlays(probing, own, { address, vxlanPort, name }, word, kinds, ask)) ?? [];
  const textsOf = (wanted: string): string[] => closed.flatMap(({ kind, phrase }) => (kind === wanted ? render(phrase) : []));
  // Without a NAT, the manager connects from an address that it has in the cluster.
  const [translated] = knocked.addresses.some((one) => callers.has(one)) ? [] : callers;
  if (translated === undefined || !closed.some(({ isHere }) => isHere))
    return { shut: [], bypassed: textsOf("encrypted"), shutPlain: textsOf("plain"), hasPlain, isRoaming };
  const nat = `the manager connects from ${translated}, but the cluster has it at ${address}: it is behind a NAT, which unencrypted overlays can't cross. Join with --roaming, and use encrypted networks`;
  return { shut: [nat], isRoaming };
}
