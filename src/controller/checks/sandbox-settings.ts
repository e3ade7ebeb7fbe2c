// Checks what a request sets for a sandbox apart from networks and ports: DNS, lines of /etc/hosts, domain name, kernel settings and
// environment variables. Refusals use Docker's words.

import { invalidArgument, WeftError } from "../../base/errors.ts";
import { HOST_GATEWAY } from "../../dns/names.ts";
import { formatAddress, tryParseAddress } from "../../net/address.ts";
import type { DnsSettings, ExtraHost, SandboxRecord } from "../../records/records.ts";
import { isSeparate } from "../../records/stack.ts";
import { checkHostname } from "../state/names.ts";
import type { CreateSandboxRequest } from "../types.ts";

/** Reports whether the sandbox has its own resolver. Others use the resolver of the stack that they share, or the host's servers. */
export const hasResolver = ({ stack }: Pick<SandboxRecord, "stack">): boolean => isSeparate(stack);

const DOMAIN = /^(?=.{1,253}$)[a-zA-Z0-9_](?:[a-zA-Z0-9_-]{0,62})(?:\.[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})*\.?$/;

/** Throws INVALID_ARGUMENT for values that can't be written to resolv.conf. */
export function dnsSettings({ dns }: Pick<CreateSandboxRequest, "dns">): DnsSettings {
  const { servers = [], search = [], options = [] } = dns ?? {};
  for (const domain of search) {
    if (domain !== "." && !DOMAIN.test(domain)) {
      throw invalidArgument(`${domain} is not a valid domain: use a search domain (example.com), or "." for none`);
    }
  }
  for (const option of options) {
    if (!/^[^\s#;]+$/.test(option)) {
      throw invalidArgument(`invalid DNS option ${JSON.stringify(option)}: use one word from resolv.conf(5), such as ndots:2`);
    }
  }
  return { servers: servers.map(serverAddress), search: [...search], options: [...options] };
}

function serverAddress(text: string): string {
  const address = tryParseAddress(text);
  if (address === null) throw invalidArgument(`${text} is not an ip address: use the address of a DNS server (10.0.0.53, fd00::53)`);
  return formatAddress(address);
}

/** Refuses DNS settings of a sandbox that shares another sandbox's resolver. */
export function refuseDns({ dns }: Pick<CreateSandboxRequest, "dns">): void {
  if (dns !== undefined && Object.values(dns).some((values) => values.length > 0)) {
    throw invalidArgument("conflicting options: dns and the network mode");
  }
}

interface StackSettings {
  readonly extraHosts: readonly ExtraHost[];
  readonly sysctls: Readonly<Record<string, string>>;
  readonly domainname: string;
}

/** Settings below /proc/sys/net, of which each network namespace has its own. */
const SYSCTL = /^net(?:[./][A-Za-z0-9_:@-]+)+$/;

/** `stack`: whose network stack the sandbox uses. */
export function stackSettings(request: CreateSandboxRequest, stack: "own" | "host's" | "another's"): StackSettings {
  const { extraHosts = [], sysctls = {}, domainname = "" } = request;
  if (stack === "another's") {
    if (extraHosts.length > 0) throw invalidArgument("conflicting options: custom host-to-IP mapping and the network mode");
    if (domainname !== "") throw invalidArgument("conflicting options: domainname and the network mode");
  }
  if (domainname !== "") checkHostname(domainname, "domainname");
  for (const [name, value] of Object.entries(sysctls)) {
    if (!SYSCTL.test(name))
      throw invalidArgument(`sysctl '${name}=${value}' is not allowed: a sandbox only has those that start with net.`);
    if (stack !== "own") throw invalidArgument(`sysctl '${name}' not allowed in host network namespace, nor in that of another sandbox`);
  }
  return { extraHosts: extraHosts.map(extraHost), sysctls: { ...sysctls }, domainname };
}

function extraHost({ name, address }: ExtraHost): ExtraHost {
  if (!/^[^\s#]+$/.test(name))
    throw invalidArgument(`bad format for add-host: "${name}:${address}": use NAME:ADDRESS, without spaces in the name`);
  if (address === HOST_GATEWAY) return { name, address };
  const parsed = tryParseAddress(address);
  if (parsed === null) throw invalidArgument(`invalid IP address in add-host: "${address}": use an IPv4 or IPv6 address, or host-gateway`);
  return { name, address: formatAddress(parsed) };
}

const SYSCTL_REMEDIES: Readonly<Record<string, string>> = {
  ENOENT: "this kernel has no such setting in a network namespace: `sysctl -a` in a sandbox lists those that it has",
  EINVAL: "the kernel doesn't accept this value",
  EACCES: "the kernel doesn't allow changes to this setting",
};

/** `owner`: what the settings belong to, "sandbox web". */
export function sysctlsRefused(owner: string, error: unknown): WeftError {
  const { code = "", message } = error as NodeJS.ErrnoException;
  const remedy = SYSCTL_REMEDIES[code];
  const reason = remedy === undefined ? message : `${message}; ${remedy}`;
  return new WeftError("INVALID_ARGUMENT", `cannot set sysctls of ${owner}: ${reason}`, { cause: error });
}

/**
 * Checks environment variables (`-e NAME=value`) and keeps their order, because the last value of a name counts. A name without a value
 * removes the variable. Values may be secrets, so messages only contain names.
 */
export function checkEnvironment(texts: readonly string[] = []): readonly string[] {
  for (const text of texts) {
    if (text === "" || text.startsWith("=")) throw invalidArgument(`invalid environment variable: ${text}: use NAME=value`);
    // The kernel would truncate the variable there.
    if (text.includes("\0")) throw invalidArgument(`invalid environment variable: ${text.split(/[=\0]/)[0]}: it contains a NUL byte`);
  }
  return [...texts];
}
