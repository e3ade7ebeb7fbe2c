// Finds members that don't listen where their domain leads, which is the most common reason for a 502.
import { readFileSync } from "node:fs";
import { DOMAIN_LABEL, labelledDomains } from "../controller/views/domain-labels.ts";
import { domainText } from "../net/domain.ts";
import { portOf } from "../records/domains.ts";
import type { SandboxRecord, ServiceRecord } from "../records/records.ts";

const LISTEN = "0A";
/** The kernel prints each 32 bits of an address in the processor's byte order, which is little-endian wherever Weft runs. */
const LOOPBACK = /^(?:0{16}FFFF0000)?\w{6}7F$|^0{24}01000000$/;
/** 127.0.0.11, where Weft's resolver listens. */
const RESOLVER = "0B00007F";

/** The TCP sockets that listen in the network namespace of a process (proc_net(5)). */
function listenersOf(pid: number): { readonly port: number; readonly isLoopback: boolean }[] {
  return ["tcp", "tcp6"].flatMap((file) => {
    try {
      return readFileSync(`/proc/${pid}/net/${file}`, "utf8")
        .split("\n")
        .flatMap((line) => {
          const [, local = "", , state] = line.trim().split(/\s+/);
          const [address = "", port = ""] = local.split(":");
          return state === LISTEN && address !== RESOLVER ? { port: Number.parseInt(port, 16), isLoopback: LOOPBACK.test(address) } : [];
        });
    } catch {
      return []; // the process has ended, or the kernel has no IPv6
    }
  });
}

/** `members`: those on this host whose programs are running. */
export function listenerWarnings(service: ServiceRecord, members: readonly (readonly [SandboxRecord, pid: number])[]): string[] {
  const byPort = new Map((service.domains ?? []).flatMap((one) => (one.redirect === null ? [[portOf(service, one), one] as const] : [])));
  return members.flatMap(([{ name, labels }, pid]) => {
    const listeners = listenersOf(pid);
    const open = listeners.filter(({ isLoopback }) => !isLoopback).map(({ port }) => port);
    return [...byPort].flatMap(([port, domain]) => {
      if (open.includes(port)) return [];
      if (listeners.some((one) => one.port === port))
        return `sandbox ${name} listens at port ${port} only on its loopback interface, which the door can't reach: make it listen on all addresses`;
      if (open.length === 0) return [];
      const option = `${domainText(domain)},port=${Math.min(...open)}${domain.protocol === "h2c" ? ",h2c" : ""}`;
      const isLabelled = Boolean(labels[DOMAIN_LABEL]) && labelledDomains(service).includes(domain);
      const remedy = isLabelled
        ? `write ${option} in its label ${DOMAIN_LABEL}`
        : `run \`weft service update --domain-add ${option} ${service.name}\``;
      return `sandbox ${name} listens at port ${Math.min(...open)}, and not at ${port}: ${remedy}`;
    });
  });
}
