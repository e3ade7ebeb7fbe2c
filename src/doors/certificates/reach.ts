// Finds out whether an authority's challenge for a name would reach a door. Authorities allow few failures, and don't say what is wrong. So
// the issuer first asks each address of the name for a made-up challenge: by HTTP, or in a TLS handshake.
import { hash, randomBytes } from "node:crypto";
import type { RecordWithTtl } from "node:dns";
import { Resolver } from "node:dns/promises";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { setTimeout as delay } from "node:timers/promises";
import { connect } from "node:tls";
import { responseTo } from "../../base/http-response.ts";
import { someOf } from "../../base/text.ts";
import { addressRange, formatAddress, isGlobalAddress, isPrivateAddress, parseAddress } from "../../net/address.ts";
import { domainText } from "../../net/domain.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { NOTHING_HERE } from "../caddy-json.ts";
import { CHECK } from "./challenges.ts";

const ANSWER_MS = 3000;
const BODY_MAX = 1024;
const SPREAD_MAX_MS = 10_000;
const AGAIN_MS = 100;
const RESOLVED_STUB = "127.0.0.53";

/** What a door should answer: to HTTP-01, or to TLS-ALPN-01. `isOrdered`: for a token like the authority's, and not that of a check. */
export type Probe = HttpProbe | { readonly keyAuthorization: string };
type HttpProbe = { readonly thumbprint: string; readonly isOrdered?: true };

export interface KnownHost {
  readonly name: string;
  readonly addresses: readonly string[];
  /** The address in front of its NAT, and a DNS name that follows it. `isNear`: the issuer is behind that NAT, or one beside it. */
  readonly public?: { readonly address: string; readonly name?: string | undefined; readonly isNear: boolean };
  readonly isDown: boolean;
  /** The warning about its firewall, which drops visitors. The issuer's own requests don't pass there. */
  readonly firewall?: string | null;
}

/**
 * What an address says about a challenge. "early": a door that doesn't know the name yet. "redirect": to HTTPS, where no door answers.
 * "foreign": a door that answers for another account.
 */
export type Reply =
  { readonly kind: "door" | "early" | "foreign" | "redirect" | "refused" | "silent" } | { readonly kind: "other"; readonly server: string };

const addressesOfHost = (host: KnownHost): readonly string[] => [...(host.public ? [host.public.address] : []), ...host.addresses];

/** Tells where a name should lead. Private addresses only count if no host is known to have one in front of them. */
function whereToPoint(name: string, hosts: readonly KnownHost[]): string {
  const up = hosts.filter(({ isDown }) => !isDown);
  const hasPublic = up.some((host) => host.public !== undefined);
  const isOutside = (host: KnownHost, address: string): boolean => address === host.public?.address || !isPrivateAddress(address);
  const ours = someOf([...new Set(up.flatMap((host) => addressesOfHost(host).filter((one) => !hasPublic || isOutside(host, one))))]);
  const alias = up.map((host) => host.public?.name).find((one) => one !== undefined && one !== name);
  const byAlias =
    alias === undefined ? "" : `. Or use a CNAME record that points to ${alias}, which keeps working when the address changes`;
  return `point it to ${ourHostsOf(hosts)}${ours === "" ? "" : ` (${ours})`}, or to a public address that is forwarded there${byAlias}`;
}

const ourHostsOf = (hosts: readonly KnownHost[]): string => (hosts.length > 1 ? "a host of this cluster" : "this host");

/** Hosts without a public address are behind a router, which may pass on its public one only from outside. */
const mayBeRouter = (address: string, hosts: readonly KnownHost[]): boolean =>
  isGlobalAddress(address) &&
  !hosts.some((host) => addressesOfHost(host).some((one) => isIpv6(one) === isIpv6(address) && isGlobalAddress(one)));

const OTHER_DOMAIN = "the cluster's project has this domain too, so give this host's copy another one in its label weft.domain";

function whyForeign(name: string, address: string, host: KnownHost | undefined, pointIt: string): string {
  if (host === undefined) return `${name} resolves to ${address}, whose front door gets its own certificate for that name: ${pointIt}`;
  return `host ${host.name} answers for ${name} with its own front door, which doesn't answer the cluster's challenges: check that it reaches a manager, or run \`weft node update --door on ${host.name}\``;
}

/**
 * Returns what would make the authority fail; null if nothing is known to. `replies`: by address.
 * `triesRouter`: an address that may be this host's router is worth an order whatever it answers, because from the LAN many
 * routers show their own page there, or refuse. `others`: the cluster's other hosts, if the name is host-only.
 * `isOfNamesake`: the cluster's project of the same name has it too, and must keep its DNS record.
 */
export function whyUnreachableIn(
  asked: string,
  replies: ReadonlyMap<string, Reply>,
  hosts: readonly KnownHost[],
  triesRouter = false,
  others: readonly KnownHost[] = [],
  isOfNamesake = false,
): string | null {
  const name = domainText({ name: asked, path: "" });
  const pointIt = isOfNamesake ? OTHER_DOMAIN : whereToPoint(asked, hosts);
  if (replies.size === 0) return `${name} has no address in DNS yet: ${pointIt}`;
  for (const [address, reply] of replies) {
    // Hosts behind one router share its address.
    const owners = hosts.filter((one) => addressesOfHost(one).includes(address));
    const host = owners.find(({ isDown }) => !isDown) ?? owners[0];
    const { firewall = null } = host ?? (hosts.length === 1 && reply.kind !== "other" ? hosts[0]! : {});
    if (firewall !== null && (host !== undefined || reply.kind === "door" || mayBeRouter(address, hosts))) return firewall;
    if (reply.kind === "door") continue;
    const other = host === undefined ? others.find((one) => addressesOfHost(one).includes(address)) : undefined;
    if (other !== undefined)
      return `${name} resolves to ${address}, which is host ${other.name}, but only this host serves a domain with to= or on a host-only network: ${pointIt}. Or serve the name from a container on a network of the cluster, which other hosts forward to`;
    if (reply.kind === "foreign") return whyForeign(name, address, host, pointIt);
    if (reply.kind === "early") return `the front door at ${address} doesn't know ${name} yet, or belongs to another cluster`;
    if (reply.kind === "redirect")
      return `${bracketed(address)}:80 redirects the challenge for ${name} to HTTPS, where it doesn't reach a front door. If that is your reverse proxy, let it forward /.well-known/acme-challenge/ over HTTP, or list it in the setting door.trust and let it accept any certificate. Otherwise ${pointIt}`;
    if (host === undefined) {
      const isRouter = mayBeRouter(address, hosts);
      if (isRouter && (reply.kind === "silent" || triesRouter)) continue;
      const ifRouter = `. If that is your router, forward port 80, and run \`weft domain renew ${name}\`, or set acme.check to false`;
      return `${name} resolves to ${address}, which isn't ${ourHostsOf(hosts)} and has no front door on port 80: ${pointIt}${isRouter ? ifRouter : ""}`;
    }
    const place = `${bracketed(address)}:80 (host ${host.name})`;
    const isTranslated = !host.addresses.includes(address);
    // Many routers pass on their public address only from outside.
    if (isTranslated && host.public!.isNear && !host.isDown && (reply.kind === "silent" || triesRouter)) continue;
    if (reply.kind === "other")
      return `${place} answers for ${name} with ${reply.server || "another program"} instead of the front door: stop that program, let it proxy the name to the front door, or remove the address from DNS`;
    if (host.isDown)
      return `host ${host.name} is down, and ${name} still resolves to ${address}: start the host, or remove that DNS record`;
    const also = isTranslated ? ", and in the router or security group in front of it" : "";
    return `${place} ${reply.kind === "silent" ? "doesn't answer" : "refuses connections"}: open port 80 in its firewall${also}`;
  }
  return null;
}

async function recordsOf(name: string, servers: readonly string[]): Promise<RecordWithTtl[]> {
  const resolver = new Resolver({ timeout: ANSWER_MS / 2, tries: 2 });
  if (servers.length > 0) resolver.setServers(servers);
  const none = (error: NodeJS.ErrnoException): RecordWithTtl[] => {
    if (error.code === "ENOTFOUND" || error.code === "ENODATA") return [];
    throw error;
  };
  const queries = [resolver.resolve4(name, { ttl: true }), resolver.resolve6(name, { ttl: true })];
  return (await Promise.all(queries.map((query) => query.catch(none)))).flat();
}

const isResolvedStub = (server: string): boolean => server.split(":")[0] === RESOLVED_STUB;

/**
 * Returns the addresses that an authority would try. It sees neither /etc/hosts nor the host's own name, but systemd-resolved answers for
 * both, with a TTL of 0. Only then are the servers behind it asked, because it alone knows which of them has a VPN's names.
 */
export async function addressesOf(name: string, servers: readonly string[]): Promise<string[]> {
  const answer = await recordsOf(name, servers);
  const behind = servers.filter((server) => !isResolvedStub(server));
  const isLocal = servers.some(isResolvedStub) && answer.some(({ ttl }) => ttl === 0);
  // They may only be reachable with DNS over TLS.
  const records = isLocal && behind.length > 0 ? await recordsOf(name, behind).catch(() => answer) : answer;
  const addresses = records.map(({ address }) => parseAddress(address));
  return addresses.filter((address) => addressRange(address) !== "linkLocal").map(formatAddress);
}

const ask = (name: string, address: string, probe: Probe): Promise<Reply> =>
  "thumbprint" in probe ? askByHttp(name, address, probe) : askByTls(name, address, probe.keyAuthorization);

/** The answer is a certificate that contains the digest (RFC 8737, 3). */
function askByTls(servername: string, host: string, keyAuthorization: string): Promise<Reply> {
  return new Promise((resolve) => {
    const socket = connect({ host, port: HTTPS_PORT, servername, ALPNProtocols: ["acme-tls/1"], rejectUnauthorized: false });
    const timer = setTimeout(() => end({ kind: "silent" }), ANSWER_MS);
    function end(reply: Reply): void {
      clearTimeout(timer);
      socket.destroy();
      resolve(reply);
    }
    socket.on("secureConnect", () => {
      const digest = hash("sha256", keyAuthorization, "buffer");
      const isDoor = socket.alpnProtocol === "acme-tls/1" && socket.getPeerX509Certificate()?.raw.includes(digest);
      end(isDoor ? { kind: "door" } : { kind: "other", server: "" });
    });
    socket.on("error", (error) => end(replyTo(error)));
  });
}

function replyTo({ code = "" }: NodeJS.ErrnoException): Reply {
  if (code === "ECONNREFUSED") return { kind: "refused" };
  return /^(ECONNRESET$|HPE_|ERR_SSL_)/.test(code) ? { kind: "other", server: "" } : { kind: "silent" };
}

async function askByHttp(name: string, address: string, probe: HttpProbe, isSecure = false): Promise<Reply> {
  const { thumbprint, isOrdered } = probe;
  const token = `${isOrdered ? "" : CHECK + thumbprint}${randomBytes(16).toString("base64url")}`;
  const path = `/.well-known/acme-challenge/${token}`;
  const options = { host: address, path, headers: { Host: name }, agent: false, signal: AbortSignal.timeout(ANSWER_MS) };
  try {
    // Authorities accept any certificate here, too (RFC 8555, 8.3).
    const asking = isSecure ? httpsRequest({ ...options, servername: name, rejectUnauthorized: false }) : httpRequest(options);
    const answer = await responseTo(asking);
    let body = "";
    for await (const part of answer) {
      body += part;
      if (body.length > BODY_MAX) break;
    }
    if (body === `${token}.${thumbprint}`) return { kind: "door" };
    if (body.startsWith(`${token}.`)) return { kind: "foreign" };
    if (body.trim() === NOTHING_HERE || body.trim().endsWith(" has no certificate yet")) return { kind: "early" };
    const other = { kind: "other", server: /^[\w./-]{1,40}/.exec(String(answer.headers.server ?? ""))?.[0] ?? "" } as const;
    // A proxy in front may lead everything to HTTPS.
    const isRedirected = !isSecure && [name, `${name}:443`].some((place) => answer.headers.location === `https://${place}${path}`);
    if (!isRedirected) return other;
    const secure = await askByHttp(name, address, probe, true);
    return ["door", "early", "foreign"].includes(secure.kind) ? secure : { kind: "redirect" };
  } catch (error) {
    return replyTo(error as NodeJS.ErrnoException);
  }
}

export interface Surroundings {
  readonly nameServers: readonly string[];
  readonly hosts: readonly KnownHost[];
  readonly triesRouter?: boolean;
  readonly others?: readonly KnownHost[];
  readonly isOfNamesake?: boolean;
}

/** Returns what would make the authority fail; null if nothing is known to. The text is about port 80, for either probe. */
export async function whyUnreachable(name: string, probe: Probe, surroundings: Surroundings): Promise<string | null> {
  const { nameServers, hosts, triesRouter, others, isOfNamesake } = surroundings;
  let addresses: string[];
  try {
    addresses = await addressesOf(name, nameServers);
  } catch (error) {
    return `cannot look up ${name} (${(error as NodeJS.ErrnoException).code}): check this host's DNS servers, and those of the domain`;
  }
  const replies = await Promise.all(addresses.sort().map(async (address) => [address, await ask(name, address, probe)] as const));
  return whyUnreachableIn(name, new Map(replies), hosts, triesRouter, others, isOfNamesake);
}

/**
 * Waits until `count` connections to each address of the name get the answer, so that the doors of all hosts know of the order. An address
 * that is silent can't tell, but has made the issuer wait. In the end, the authority decides.
 */
export async function untilAnswered(
  name: string,
  probe: Probe,
  nameServers: readonly string[],
  count: number,
  signal: AbortSignal,
): Promise<void> {
  const addresses = await addressesOf(name, nameServers).catch((): string[] => []);
  for (const endMs = performance.now() + SPREAD_MAX_MS; performance.now() < endMs; await delay(AGAIN_MS, undefined, { signal })) {
    const replies = await Promise.all(addresses.flatMap((address) => Array.from({ length: count }, () => ask(name, address, probe))));
    if (replies.every(({ kind }) => kind === "door" || kind === "silent")) return;
  }
}
