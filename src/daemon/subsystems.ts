// The steps of bring-up.ts that start what the controller builds on: the watch of the host, DNS, the host's rules, and keys.
import { randomBytes } from "node:crypto";
import { systemClock } from "../base/clock.ts";
import { job } from "../base/jobs.ts";
import type { Machine } from "../base/machine.ts";
import { IS_ROOTLESS } from "../base/platform.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { OUTAGE_S_IN_CLUSTER } from "../config/defaults.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import { EmbeddedDns } from "../dns/dns.ts";
import { resolverFiles } from "../dns/resolv-conf.ts";
import { dockerdAt } from "../docker/mirror/dockerd.ts";
import { firewallOffIn } from "../docker/mirror/firewall-off.ts";
import { HostWatch } from "../host/host-watch.ts";
import { kernelRandomBytes } from "../host/kernel-random.ts";
import { readRtc } from "../host/rtc.ts";
import { Keys } from "../keys/service.ts";
import { AnchorHolder } from "../nat/anchor-holder.ts";
import { HostClaim } from "../nat/claim.ts";
import { KernelNat } from "../nat/host-nat.ts";
import { hostIptables } from "../nat/iptables.ts";
import { native } from "../ports/native.ts";
import { awaitsUpgrade } from "../previous-release/hosts.ts";
import { EGRESS_NETWORK } from "../records/roles.ts";
import type { Store } from "../store/store.ts";
import { outside, ROOTLESS } from "./outside.ts";
import { hasPasta, hostAddresses } from "./rootless.ts";
import { type Common, logTo, type Startup } from "./startup.ts";
import type { HostUnderlay } from "./underlay.ts";

const KEY_TICK_MS = 1000;

export function watchHost({ config, teardown }: Startup): HostWatch {
  const host = new HostWatch({
    native: native(),
    resolverFiles: resolverFiles(config.resolvConf),
  });
  teardown.push("watch of the host", () => host.end());
  return host;
}

export function openNames({ config, log, teardown }: Startup): EmbeddedDns {
  const path = outside();
  const isRootless = path !== null && IS_ROOTLESS;
  const forwarder = isRootless ? ROOTLESS.resolver : null;
  const names = new EmbeddedDns({
    native: native(),
    stateDir: config.stateDir,
    resolvConfPath: config.resolvConf,
    clock: systemClock,
    // Without root, the way to the host's servers ends with the daemon, and recent kernels refuse the rules that the helper needs.
    outageS: path === null ? (config.datapath.outageS ?? OUTAGE_S_IN_CLUSTER) : 0,
    outside: path === null ? null : { connect: (...peer) => native().connectOutside(path, ...peer), forwarder },
    ...(isRootless ? { hostAddresses: () => hostAddresses(path) } : {}),
    warn: (message, fields) => log.warn(fields, message),
  });
  teardown.push("DNS", () => names.stop());
  return names;
}

/** `keepsForwarding` reports whether sandboxes will have traffic when this daemon has stopped. */
export async function openNat({ config, log, teardown }: Startup, keepsForwarding: () => boolean): Promise<KernelNat> {
  const claim = new HostClaim(native(), config.nodeName);
  const awaitedGateway = config.egress ? EGRESS_NETWORK : null;
  const { WEFT_ROOTLESS: outer, WEFT_HELPER: helper = "" } = process.env;
  const nat = new KernelNat({
    native: native(),
    stateDir: config.stateDir,
    clock: systemClock,
    log: logTo(log),
    claim,
    // It would keep the namespaces of a daemon without root alive, which have none of the host's interfaces.
    anchorHolder: outside() === null ? new AnchorHolder(config.stateDir, claim.path) : undefined,
    awaitedGateway,
    outside: outer === undefined ? undefined : { process: outer, hasPasta: () => hasPasta(helper) },
    portsAreOutside: process.env.WEFT_OUTSIDE !== undefined,
    iptables: {
      programs: hostIptables,
      opensDocker: config.docker.firewall,
      isDockerFirewallOff: firewallOffIn(dockerdAt(config.docker.api)),
    },
  });
  teardown.push("held ports", () => nat.close(keepsForwarding()));
  await nat.open();
  return nat;
}

export async function startKeys(
  { config, log, teardown }: Common,
  store: Store,
  datapath: WeftDatapath,
  underlay: HostUnderlay,
  cluster: Pick<Cluster, "relayMbit" | "mayBeClone" | "onCleared" | "espStreams" | "node">,
  machine: Machine,
): Promise<Keys> {
  const options = {
    store,
    datapath,
    clock: systemClock,
    readRtc,
    randomBytes: (count: number) => randomBytes(count),
    kernelRandomBytes,
    underlayAddresses: underlay.addresses,
    limits: config.keys,
    relay: {
      avoid: config.relay.avoid,
      // A promoted host relays immediately.
      get mbit() {
        return cluster.relayMbit;
      },
    },
    needStream: (member: number) => cluster.espStreams?.need(member),
    declaredMtus: (peer: string) => datapath.declaredMtus(peer, underlay.mtuBytes),
    hasFastAes: () => datapath.info().cipher.hasFastAes === true,
    awaitsUpgrade: (id: string) => {
      const node = cluster.node(id);
      return node !== undefined && awaitsUpgrade(node);
    },
    log: logTo(log),
    machine,
    mayBeClone: () => cluster.mayBeClone,
  };
  const keys = new Keys(options);
  cluster.onCleared = () => void keys.resume();
  await keys.start();
  teardown.push("keys", () => keys.stop());
  const ticks = job("key-renewal", () => keys.tick(), { everyMs: KEY_TICK_MS });
  teardown.push("renewal of keys", () => ticks.end());
  return keys;
}
