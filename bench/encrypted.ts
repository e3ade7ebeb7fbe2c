// What does an encrypted overlay cost, and how does it compare with other tunnels on the same machine? TCP with one stream, datagrams of 64
// bytes in overload, and request and response: on Weft's encrypted network over UDP and TCP, its plain network, the kernel's VXLAN, and
// wireguard-go, OpenVPN (tap, AES-256-GCM), tinc and nebula, if they are there (bench/tunnels.ts).
//
// The packet rate is what arrives when the sender offers as much as it can, because all of them can be measured so.
import { offer } from "./rate.ts";
import { measure as rtt } from "./rtt.ts";
import { throughput } from "./tcp.ts";
import type { Subject } from "./topology.ts";

export const OTHERS = ["wireguard-go", "openvpn", "tinc", "nebula"];

export const subjects = ["weft-encrypted", "weft-tcp", "engine-overlay", "kernel-vxlan", ...OTHERS];

export const metrics = {
  gbps1: { title: "encrypted: TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine", unit: "s", digits: 2 },
  overloadKpps: { title: "encrypted: 64-byte datagrams arriving in overload", unit: "kpps", digits: 0 },
  p50Us: { title: "encrypted: request and response, p50", unit: "us", digits: 1 },
};

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const { gbps, machineSecondsPerGb } = await throughput(subject, 1, options.seconds);
  const { receivedPps } = await offer(subject, 0, options.seconds / 2);
  const { p50Us } = await rtt(subject, { seconds: options.seconds / 2 });
  return { gbps1: gbps, machineSecondsPerGb, overloadKpps: receivedPps / 1e3, p50Us };
}
