// How does an encrypted overlay compare with other tunnels (tunnels.ts), and with the kernel's plain VXLAN? TCP with one stream, datagrams
// of 64 bytes in overload, and request and response. Weft's hosts are a cluster without settings, and its network has no options.
//
// Each is measured on a veth, which passes a batch of datagrams as one packet, and on a plain NIC, for which the kernel must segment it.
// The packet rate is what arrives when the sender offers as much as it can, because all of them can be measured so.
import { report } from "../scripts/steps.mjs";
import { offer } from "./rate.ts";
import { measure as rtt } from "./rtt.ts";
import { throughput } from "./tcp.ts";
import { tcpFallbackPair } from "./tcp-fallback.ts";
import { defaultCluster, kernelOverlay, type Subject, usePlainNics } from "./topology.ts";
import { TUNNEL_NAMES, tunnelPair } from "./tunnels.ts";

export const WEFT = "Weft";
export const KERNEL = "kernel VXLAN";
const PLAIN_NIC = "plain NIC";
export const LINKS = ["veth", PLAIN_NIC];
const FALLBACK = "TCP fallback";
export const OVER_TCP = `veth: ${FALLBACK}`;

type CreatePath = (prefix: string, net: string) => Promise<Subject>;

const PATHS: Record<string, CreatePath> = {
  [WEFT]: async (prefix, net) => (await defaultCluster(prefix, net))("bench"),
  ...Object.fromEntries(TUNNEL_NAMES.map((name): [string, CreatePath] => [name, (prefix, net) => tunnelPair(name, prefix, net)])),
  [KERNEL]: (prefix, net) => kernelOverlay(prefix, net, true),
  [FALLBACK]: tcpFallbackPair,
};

// A plain NIC would make the kernel segment the fallback's TCP, which every real NIC does itself.
export const subjects = LINKS.flatMap((link) => Object.keys(PATHS).map((path) => `${link}: ${path}`)).filter(
  (subject) => subject !== `${PLAIN_NIC}: ${FALLBACK}`,
);
export const isShuffled = true;

export const metrics = {
  gbps1: { title: "encrypted: TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "encrypted: CPU time per GB, whole machine", unit: "s", digits: 2 },
  overloadKpps: { title: "encrypted: 64-byte datagrams arriving in overload", unit: "kpps", digits: 0 },
  p50Us: { title: "encrypted: request and response, p50", unit: "us", digits: 1 },
};

const paths = new Map<string, Subject>();

/** Creates these subjects. Returns the versions of other tunnels, and the reason for each one that can't be measured. */
export async function createSubjects(selected: string[]): Promise<{ versions: Record<string, string>; absences: Record<string, string> }> {
  const versions: Record<string, string> = {};
  const absences: Record<string, string> = {};
  for (const [index, subject] of selected.entries()) {
    const [link = "", name = ""] = subject.split(": ");
    const prefix = `e${index}`;
    try {
      const path = await PATHS[name]!(prefix, `10.219.${index}`);
      if (link === PLAIN_NIC) await usePlainNics(prefix);
      if (path.version !== undefined) versions[name] = path.version;
      paths.set(subject, path);
    } catch (error) {
      if (!TUNNEL_NAMES.some((tunnel) => tunnel === name)) throw error;
      report(error);
      absences[subject] = (error as Error).message;
    }
  }
  return { versions, absences };
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const path = paths.get(subject)!;
  const { gbps, machineSecondsPerGb } = await throughput(path, 1, seconds);
  const { receivedPps } = await offer(path, 0, seconds / 2);
  const { p50Us } = await rtt(path, { seconds: seconds / 2 });
  return { gbps1: gbps, machineSecondsPerGb, overloadKpps: receivedPps / 1e3, p50Us };
}
