// The options that `sandbox create` and `run` share, and the request built from them.
import { type Command, Option } from "commander";
import type { CreateSandboxRequest } from "../api/generated/weft/v1/CreateSandboxRequest.ts";
import type { PortSpec } from "../api/generated/weft/v1/PortSpec.ts";
import { DEFAULT_NETWORK } from "../api/names.ts";
import { parseExposed, parsePortSpec } from "../net/port-spec.ts";
import { collect, collectList, integer } from "./command.ts";
import { type EnvironmentFlags, environment, environmentOptions } from "./environment.ts";
import { UsageError } from "./errors.ts";
import { type SettingFlags, settingLabels, settingOptions } from "./setting-flags.ts";
import { type AttachmentFlags, attachment, labels, link, pairs, parsed } from "./values.ts";

export interface SandboxFlags extends EnvironmentFlags, SettingFlags {
  readonly network?: readonly string[];
  /** Older names in Docker. */
  readonly net?: readonly string[];
  readonly netAlias?: readonly string[];
  readonly netns?: string;
  readonly hostname?: string;
  readonly domainname?: string;
  readonly addHost?: readonly string[];
  readonly sysctl?: readonly string[];
  readonly macAddress?: string;
  readonly linkLocalIp?: readonly string[];
  readonly ip?: string;
  readonly ip6?: string;
  readonly label?: readonly string[];
  readonly networkAlias?: readonly string[];
  readonly link?: readonly string[];
  readonly dns?: readonly string[];
  readonly dnsSearch?: readonly string[];
  readonly dnsOpt?: readonly string[];
  /** Docker has both names. */
  readonly dnsOption?: readonly string[];
  readonly publish?: readonly string[];
  readonly publishAll?: boolean;
  readonly expose?: readonly string[];
  readonly service?: string;
  readonly serviceWeight?: number;
  readonly egress?: readonly string[];
  readonly ingress?: readonly string[];
}

const WEIGHT_MAX = 65535;
export const weight = integer("--service-weight", 0, WEIGHT_MAX);

export const EGRESS_HELP =
  "allowlist for outbound traffic: names, addresses, `internet` or `none`, such as github.com,*.example.com:443,10.1.0.0/16; repeatable";

export const INGRESS_HELP =
  "allowlist for inbound traffic: sandboxes, services, addresses, `internet` or `none`, each with an optional port of this sandbox, such as web:5432,10.1.0.0/16; repeatable";

/** Changes to the lists. False: the list is removed. */
export interface ListFlags {
  readonly egress?: readonly string[] | false;
  readonly ingress?: readonly string[] | false;
}

/** Adds the options that change a sandbox's lists. */
export function listOptions(command: Command): Command {
  command
    .option("--egress <list>", `${EGRESS_HELP}. Open connections that it doesn't allow are cut`, collectList)
    .option("--no-egress", "remove the --egress allowlist; network-wide allowlists still apply")
    .option("--ingress <list>", `${INGRESS_HELP}. Open connections that it doesn't allow are cut`, collectList)
    .option("--no-ingress", "remove the --ingress allowlist; network-wide allowlists still apply");
  for (const name of ["egress", "ingress"]) refuseBoth(command, name);
  return command;
}

/** If both an option and its opposite are given, commander itself would use the last one. */
export function refuseBoth(command: Command, name: string): void {
  const given = new Set<string>();
  for (const one of [name, `no-${name}`]) {
    command.on(`option:${one}`, () => {
      if (given.add(one).size > 1) throw new UsageError(`--${name} and --no-${name} contradict each other: use one of them`);
    });
  }
}

export const changedLists = ({ egress, ingress }: ListFlags) => ({
  ...{ egress: egress ? [...egress] : [], noEgress: egress === false },
  ...{ ingress: ingress ? [...ingress] : [], noIngress: ingress === false },
});

export function sandboxOptions(command: Command): Command {
  return (
    settingOptions(environmentOptions(command))
      .option(
        "--network <network>",
        "connect to a network: NET[,KEY=VALUE]... with the keys ip, ip6, mac, link-local-ip, alias, gw-priority, driver-opt; repeatable. Or host, none, or sandbox:NAME to share that sandbox's network stack",
        collect,
      )
      .addOption(new Option("--net <network>").argParser(collect).hideHelp())
      .addOption(new Option("--net-alias <name>").argParser(collect).hideHelp())
      .option("--network-alias <name>", "additional name for the sandbox on the first network; repeatable", collect)
      .option("--link <sandbox[:alias]>", "link to another sandbox, under a name that only this sandbox resolves; repeatable", collect)
      .option("-p, --publish <spec>", "publish a port or range: [IP:][HOST_PORT:]PORT[/tcp|udp|sctp]; repeatable", collect)
      .option("-P, --publish-all", "publish all exposed ports on free host ports")
      .option("--expose <port>", "expose a port or range, such as 80 or 80-90/udp; repeatable", collect)
      .option("--service <service>", "add the sandbox to this service; without --network, it also joins the service's networks")
      .option("--service-weight <number>", "load balancing weight, relative to the service's other members (default: 1)", weight)
      .option("--egress <list>", EGRESS_HELP, collectList)
      .option("--ingress <list>", INGRESS_HELP, collectList)
      .option("--netns <path>", "use this network namespace instead of creating one")
      // -h is Docker's short form of --hostname.
      .helpOption("--help", "display help for command")
      .option("-h, --hostname <name>", "host name inside the sandbox (default: the sandbox's short id)")
      .option("--domainname <name>", "domain name inside the sandbox")
      .option("--add-host <host:ip>", "add a line to its /etc/hosts; the address host-gateway means this host; repeatable", collect)
      .option("--sysctl <net.key=value>", "set a sysctl in its network namespace; repeatable", collect)
      .option("--ip <address>", "IPv4 address on the first network, or dhcp to ask the DHCP server of a macvlan or ipvlan network")
      .option("--ip6 <address>", "IPv6 address on the first network")
      .option("--mac-address <mac>", "MAC address on the first network")
      .option(
        "--link-local-ip <address>",
        "additional address on the first network, from 169.254.0.0/16 or fe80::/10; repeatable",
        collectList,
      )
      .option("--dns <address>", "DNS server, queried from inside the sandbox; repeatable (default: the host's)", collect)
      .option("--dns-search <domain>", 'DNS search domain, or "." for none; repeatable (default: the host\'s)', collect)
      .option("--dns-opt <option>", "option for resolv.conf; repeatable (default: the host's, and ndots:0)", collect)
      .addOption(new Option("--dns-option <option>").argParser(collect).hideHelp())
      .option("-l, --label <key=value>", "set a label; repeatable", collect)
  );
}

/** --link, --network-alias and the options for addresses belong to the first network. Without --network that is `bridge`. */
function attachments(flags: SandboxFlags): AttachmentFlags[] {
  const links = (flags.link ?? []).map(link);
  const named = {
    network: [...(flags.network ?? []), ...(flags.net ?? [])],
    networkAlias: [...(flags.networkAlias ?? []), ...(flags.netAlias ?? [])],
  };
  const [first, ...others] = addressed(aliased(named), flags);
  if (links.length === 0) return first === undefined ? [] : [first, ...others];
  return [{ ...(first ?? { network: DEFAULT_NETWORK, aliases: [] }), links }, ...others];
}

const ADDRESSES = [
  { flag: "ip", key: "ipv4", what: "IPv4 address" },
  { flag: "ip6", key: "ipv6", what: "IPv6 address" },
  { flag: "macAddress", key: "mac", what: "MAC address" },
  { flag: "linkLocalIp", key: "linkLocalIps", what: "link-local IP addresses" },
] as const;

function addressed([first, ...others]: AttachmentFlags[], flags: SandboxFlags): AttachmentFlags[] {
  const given = ADDRESSES.filter(({ flag }) => flags[flag] !== undefined);
  for (const { flag, key, what } of given) {
    if (first?.[key] === undefined) continue;
    const option = `--${flag.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
    throw new UsageError(`conflicting options: cannot specify both ${option} and per-network ${what}`);
  }
  if (given.length === 0) return first === undefined ? [] : [first, ...others];
  const addresses = Object.fromEntries(given.map(({ flag, key }) => [key, flags[flag]]));
  return [{ ...(first ?? { network: DEFAULT_NETWORK, aliases: [] }), ...addresses }, ...others];
}

function aliased({ network, networkAlias }: { network: readonly string[]; networkAlias: readonly string[] }): AttachmentFlags[] {
  const [first, ...others] = network.map(attachment);
  if (networkAlias.length === 0) return first === undefined ? [] : [first, ...others];
  if (first === undefined) throw new UsageError("--network-alias needs a network: choose one with --network");
  if (first.aliases.length > 0) throw new UsageError("conflicting options: cannot specify both --network-alias and per-network alias");
  return [{ ...first, aliases: [...networkAlias] }, ...others];
}

/** "name:address" or "name=address"; IPv6 addresses may be in brackets. */
function addHost(text: string): { name: string; address: string } {
  const [, name, address] = /^([^=:]+)[=:](.+)$/.exec(text) ?? [];
  if (name === undefined || address === undefined) throw new UsageError(`bad format for add-host: "${text}": write NAME:ADDRESS`);
  return { name, address: address.replace(/^\[(.*)\]$/, "$1") };
}

function sysctls(texts: readonly string[]): Record<string, string> {
  for (const text of texts) if (text.indexOf("=") < 1) throw new UsageError(`sysctl '${text}' is not allowed: write net.key=value`);
  return pairs(texts);
}

function publishMessage(text: string): PortSpec {
  const { protocol, hostAddress, hostPorts, ports, hostMode = false } = parsePortSpec(text);
  return {
    protocol,
    hostAddress: hostAddress ?? "",
    hostPortFirst: hostPorts?.first ?? 0,
    hostPortLast: hostPorts?.last ?? 0,
    portFirst: ports.first,
    portLast: ports.last,
    hostMode,
  };
}

function exposeMessage(text: string): PortSpec {
  const { protocol, ports } = parseExposed(text);
  return { protocol, portFirst: ports.first, portLast: ports.last };
}

/** Parses the values of `-p`, `--publish-add` and `--publish-rm`. */
export const portSpecs = (texts: readonly string[] = []): PortSpec[] => texts.map((text) => parsed(text, publishMessage));

/** `caller`: the environment with the values of variables that are given only by name. */
export function createRequest(
  name: string | undefined,
  flags: SandboxFlags,
  caller: Readonly<Record<string, string | undefined>>,
): CreateSandboxRequest {
  const dnsOptions = [...(flags.dnsOpt ?? []), ...(flags.dnsOption ?? [])];
  const dns = [flags.dns, flags.dnsSearch, flags.dnsOpt, flags.dnsOption];
  return {
    name: name ?? "",
    attachments: attachments(flags),
    namespacePath: flags.netns ?? "",
    hostname: flags.hostname ?? "",
    domainname: flags.domainname ?? "",
    extraHosts: (flags.addHost ?? []).map(addHost),
    sysctls: sysctls(flags.sysctl ?? []),
    labels: { ...labels(flags.label), ...settingLabels(flags) },
    environment: environment(flags, caller),
    publish: portSpecs(flags.publish),
    expose: (flags.expose ?? []).map((text) => parsed(text, exposeMessage)),
    publishAll: flags.publishAll ?? false,
    service: flags.service ?? "",
    egress: [...(flags.egress ?? [])],
    ingress: [...(flags.ingress ?? [])],
    ...(flags.serviceWeight === undefined ? {} : { serviceWeight: flags.serviceWeight }),
    ...(dns.some((values) => values !== undefined)
      ? { dns: { servers: [...(flags.dns ?? [])], search: [...(flags.dnsSearch ?? [])], options: dnsOptions } }
      : {}),
  };
}
