// `network create` and `service create` with --if-missing: an object of that name will do if it has what the command asks for. It may have
// more, because Weft chooses subnets and ports, and later commands add domains, aliases and labels. Nothing is changed.
import { isDeepStrictEqual } from "node:util";
import type { CreateNetworkRequest } from "../api/generated/weft/v1/CreateNetworkRequest.ts";
import type { CreateServiceRequest } from "../api/generated/weft/v1/CreateServiceRequest.ts";
import type { Network__Output } from "../api/generated/weft/v1/Network.ts";
import type { PortSpec } from "../api/generated/weft/v1/PortSpec.ts";
import type { Service__Output } from "../api/generated/weft/v1/Service.ts";
import { alreadyExists, WeftError } from "../base/errors.ts";
import { canonicalAddress } from "../net/address.ts";
import { domainText } from "../net/domain.ts";
import { formatPrefix, parsePrefix } from "../net/prefix.ts";
import { bareAddress } from "../net/text.ts";
import { requestedWords } from "../policy/words.ts";
import { ENCRYPTED_OPTION } from "../records/encryption.ts";
import { checkWakeBy } from "../records/service-texts.ts";
import type { CliSession } from "./session.ts";

/** Returns the existing object, or else the result of `create`. Another run of the same script may create it in between. */
async function unlessFound<T>(find: () => Promise<T | null>, create: () => Promise<T>): Promise<T> {
  const found = await find();
  if (found !== null) return found;
  return await create().catch(async (error: Error) => {
    const isTaken = error instanceof WeftError && error.code === "ALREADY_EXISTS";
    return (isTaken ? await find() : null) ?? Promise.reject(error);
  });
}

/** Returns the flag if the request has a value, and the object has another. */
const differing = (flag: string, asked: unknown, present: unknown): string[] =>
  asked === undefined || asked === "" || isDeepStrictEqual(asked, present) ? [] : [flag];

type Texts = Readonly<Record<string, string>>;

const lacking = (flag: string, asked: Texts = {}, present: Texts, plain = (_: string, text: string): string => text): string[] =>
  Object.entries(asked).flatMap(([key, text]) =>
    Object.hasOwn(present, key) && plain(key, present[key]!) === plain(key, text) ? [] : `${flag} ${key}=${text}`,
  );

const address = (text = ""): string => text && canonicalAddress(bareAddress(text));
const prefix = (text = ""): string => text && formatPrefix(parsePrefix(text));

function plainOption(key: string, text: string): string {
  if (key === ENCRYPTED_OPTION) return String(text === "" || /^(1|t|true)$/i.test(text));
  const list = (["egress", "ingress"] as const).find((one) => key === `weft.${one}`);
  return list === undefined ? text : requestedWords(list, [text]).sort().join();
}

function networkDifferences(asked: CreateNetworkRequest, network: Network__Output): string[] {
  const { driver, configOnly = false, internal = false, ingress = false } = asked;
  const subnets = (asked.ipam ?? []).flatMap(({ subnet, ipRange, gateway, auxAddresses }) => {
    const present = network.ipam.find((one) => prefix(one.subnet) === prefix(subnet));
    if (present === undefined) return `--subnet ${subnet}`;
    return [
      ...differing(`--ip-range ${ipRange}`, prefix(ipRange), prefix(present.ipRange)),
      ...differing(`--gateway ${gateway}`, address(gateway), address(present.gateway)),
      ...lacking("--aux-address", auxAddresses, present.auxAddresses, (_, text) => address(text)),
    ];
  });
  return [
    ...(configOnly ? [] : differing(`--driver ${driver || "bridge"}`, driver || "bridge", network.driver)),
    ...differing("--config-only", configOnly, network.configOnly),
    ...differing("--internal", internal, network.internal),
    ...differing("--ingress", ingress, network.ingress),
    ...differing("--attachable", asked.attachable || undefined, network.attachable),
    ...differing("--ipv4", asked.enableIpv4, network.enableIpv4),
    ...differing("--ipv6", asked.enableIpv6, network.enableIpv6),
    ...differing(`--scope ${asked.scope}`, asked.scope === "swarm" ? "global" : asked.scope, network.scope),
    ...differing(`--config-from ${asked.configFrom}`, asked.configFrom, network.configFrom),
    ...differing(`--ipam-driver ${asked.ipamDriver}`, asked.ipamDriver, network.ipamDriver),
    ...subnets,
    ...lacking("--ipam-opt", asked.ipamOptions, network.ipamOptions),
    ...lacking("--opt", asked.options, network.options, plainOption),
    ...lacking("--label", asked.labels, network.labels),
  ];
}

interface NetworkAnswer {
  readonly network: Network__Output | null;
  readonly warnings: readonly string[];
}

export function createNetworkIfMissing({ client }: CliSession, request: CreateNetworkRequest): Promise<NetworkAnswer> {
  const find = async (): Promise<NetworkAnswer | null> => {
    // Inspect would also take the name for the start of an id.
    const { id } = (await client.call("network", "List", {})).networks.find(({ name }) => name === request.name) ?? {};
    if (id === undefined) return null;
    const answer = await client.call("network", "Inspect", { network: id });
    const differences = networkDifferences(request, answer.network!);
    if (differences.length === 0) return answer;
    throw alreadyExists(
      `network ${request.name} already exists, but differs in ${differences.join(", ")}: change the command, or remove the network with \`weft network rm ${request.name}\``,
    );
  };
  return unlessFound(find, () => client.call("network", "Create", request));
}

function isPublished({ ports }: Service__Output, spec: PortSpec): boolean {
  const { protocol, hostAddress = "", hostPortFirst = 0, hostPortLast = 0, portFirst = 0, portLast = 0, hostMode = false } = spec;
  // A port at a host's public address is stored with the address behind it.
  const isAt = (one: Service__Output["ports"][number]): boolean =>
    one.hostAddress === hostAddress || (one.hostAddress !== "" && one.places.some((place) => place.address === hostAddress));
  const alike = ports.filter((one) => one.protocol === protocol && one.hostMode === hostMode && isAt(one));
  return Array.from({ length: portLast - portFirst + 1 }, (_, n) => n).every((n) =>
    alike.some(({ port, count, hostPort }) => {
      const offset = portFirst + n - port;
      const [first, last] = portFirst === portLast ? [hostPortFirst, hostPortLast] : [hostPortFirst + n, hostPortFirst + n];
      return offset >= 0 && offset < count && (hostPortFirst === 0 || (first <= hostPort + offset && hostPort + offset <= last));
    }),
  );
}

/** "auth.shop:4180" and "http://auth:4180/" are the same. */
const plainAuth = (text = ""): string => text.replace(/^(?:http:\/\/)?([\w-]+)(?:\.[\w.-]+)?(:\d+)?\/?/, "$1$2/");

function serviceDifferences(asked: CreateServiceRequest, service: Service__Output): string[] {
  const { health, sleep } = asked;
  const networks = (asked.networks ?? []).flatMap(({ network: reference = "", ipv4, ipv6 }) => {
    const present = service.networks.find(({ network }) => network!.id === reference);
    const flag = `--network ${present?.network?.name ?? reference}`;
    if (present === undefined) return flag;
    return [
      ...differing(`${flag},ip=${ipv4}`, address(ipv4), present.ipv4),
      ...differing(`${flag},ip6=${ipv6}`, address(ipv6), present.ipv6),
    ];
  });
  const hasAll = (wanted: object, present: object | null): boolean => isDeepStrictEqual({ ...present, ...wanted }, { ...present });
  const mode = asked.endpointMode || "vip";
  return [
    ...networks,
    ...differing(`--endpoint-mode ${mode}`, mode, service.endpointMode),
    ...differing(`--affinity ${asked.affinity}`, asked.affinity, service.affinity),
    ...differing(`--prefer ${asked.prefer}`, asked.prefer, service.prefer),
    ...differing("--drain", asked.drainMs, service.drainMs),
    ...(asked.aliases ?? []).flatMap((alias) => (service.aliases.includes(alias) ? [] : `--alias ${alias}`)),
    ...(health && !hasAll({ ...health, path: health.path || (health.protocol === "http" ? "/" : "") }, service.health) ? ["--health"] : []),
    ...(asked.publish ?? []).flatMap((spec) => (isPublished(service, spec) ? [] : `--publish of port ${spec.portFirst}`)),
    ...(asked.domains ?? []).flatMap(({ name = "", path = "", passwords = {}, unset: _, ...options }) => {
      // The daemon doesn't tell hashes.
      const users = Object.fromEntries(Object.keys(passwords).map((user) => [user, ""]));
      const isPresent = service.domains.some((one) =>
        hasAll({ name, path, passwords: users, ...options }, { ...one, passwords: { ...one.passwords } }),
      );
      return isPresent ? [] : `--domain ${domainText({ name, path })}`;
    }),
    ...Object.keys(asked.passwords ?? {}).flatMap((user) => (service.passwordUsers.includes(user) ? [] : `--password of ${user}`)),
    ...differing(`--auth ${asked.auth}`, plainAuth(asked.auth), plainAuth(service.auth)),
    ...(sleep && !hasAll({ ...sleep, wakeBy: sleep.wakeBy?.length ? checkWakeBy(sleep.wakeBy) : service.sleep?.wakeBy }, service.sleep)
      ? ["--sleep, --wake-by or --wake-timeout"]
      : []),
    ...lacking("--label", asked.labels, service.labels),
  ];
}

interface ServiceAnswer {
  readonly service: Service__Output | null;
}

export function createServiceIfMissing(session: CliSession, request: CreateServiceRequest): Promise<ServiceAnswer> {
  const { client } = session;
  const find = async (): Promise<ServiceAnswer | null> => {
    const { id } = (await client.call("service", "List", { brief: true })).services.find(({ name }) => name === request.name) ?? {};
    if (id === undefined) return null;
    const service = (await client.call("service", "Inspect", { service: id })).service!;
    // The daemon knows which network a reference means.
    const networks = await Promise.all(
      (request.networks ?? []).map(async (one) => {
        const found = (await client.call("network", "Inspect", { network: one.network ?? "" })).network!;
        return { ...one, network: service.networks.some(({ network }) => network!.id === found.id) ? found.id : found.name };
      }),
    );
    const differences = serviceDifferences({ ...request, networks }, service);
    if (differences.length > 0) {
      throw alreadyExists(
        `service ${request.name} already exists, but differs in ${differences.join(", ")}: change the command, or the service with \`weft service update\``,
      );
    }
    if (Object.keys(request.passwords ?? {}).length > 0)
      session.reportWarnings([
        `service ${request.name} keeps its passwords, which can't be compared: to set them, use \`weft service update --password-add\``,
      ]);
    return { service };
  };
  return unlessFound(find, () => client.call("service", "Create", request));
}
