// How much can one host encrypt or decrypt, if its peer costs almost nothing? Two hosts fill two cores, so only this shows there whether
// the daemon gains from a second one. WEFT_OTHER adds other builds.
//
//   sending     sandbox ── host a ══> a sink on host b, which only counts
//   receiving   a recording of host a's datagrams ══> host b ── a sink in its sandbox
//
// The traffic is one flow of full-size UDP datagrams in trains (sender/src/pump.rs). The hosts are static peers, because those of a cluster
// would move to the TCP fallback while their datagrams go to the sink.
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ESP_UDP_PORT } from "../wasm/shared/protocol.ts";
import { checkoutOf, OTHERS } from "./builds.ts";
import { ask, SENDER } from "./child.ts";
import { machineSeconds, threadSeconds } from "./cpu.ts";
import { sum } from "./statistics.ts";
import { at, lab, type Subject, staticPair } from "./topology.ts";

const OWN = "this build";

export const subjects = [OWN, ...OTHERS];
export const isShuffled = true;

export const metrics = {
  sendGbps: { title: "one host encrypts and sends", unit: "Gbit/s", digits: 2 },
  sendDaemon: { title: "... CPU time of its daemon per GB", unit: "s", digits: 2 },
  sendThread: { title: "... of it the busiest thread", unit: "s", digits: 2 },
  sendOthers: { title: "... the rest of the machine", unit: "s", digits: 2 },
  receiveGbps: { title: "one host receives and decrypts", unit: "Gbit/s", digits: 2 },
  receiveDaemon: { title: "... CPU time of its daemon per GB", unit: "s", digits: 2 },
  receiveThread: { title: "... of it the busiest thread", unit: "s", digits: 2 },
  receiveOthers: { title: "... the rest of the machine", unit: "s", digits: 2 },
};

/** The UDP payloads that fill the overlay's MTU of 1,408 bytes, and the underlay's of 1,500. */
const PLAIN_BYTES = 1380;
const SEALED_BYTES = 1472;
/** About 0.6 GB, which the recording needs in memory. */
const DATAGRAMS = 440_000;
/** The recording must not repeat, because the host would drop that as a replay. So it is a little longer than what is sent of it. */
const RECORDED = DATAGRAMS + 440;
const ZEROS_BYTES = 1 << 20;

const SINK_PORT = 4501;
const REPLAY_PORT = 4502;
const SANDBOX_PORT = 7802;

/** Host a's ESP goes to the sink, and the recording reaches the daemon as if host a had sent it. */
const DIVERT = `table ip divert {
  chain arriving {
    type filter hook prerouting priority raw
    udp dport ${ESP_UDP_PORT} notrack udp dport set ${SINK_PORT}
    udp dport ${REPLAY_PORT} notrack udp sport set ${ESP_UDP_PORT} udp dport set ${ESP_UDP_PORT}
  }
}`;

interface Pumped {
  received: number;
  seconds: number;
}

const pump = (netns: string, argv: (string | number)[]) => ask<Pumped>(netns, [SENDER, "pump", ...argv.map(String)]);

/** Measures the daemon with this pid during `work`. */
async function costOf(pid: number, work: () => Promise<Pumped>) {
  const threadsBefore = threadSeconds(pid);
  const machineBefore = machineSeconds();
  const { received, seconds } = await work();
  const machine = machineSeconds() - machineBefore;
  const threads = [...threadSeconds(pid)].map(([id, used]) => used - (threadsBefore.get(id) ?? 0));
  const gigabytes = (received * PLAIN_BYTES) / 1e9;
  return {
    gbps: (8 * gigabytes) / seconds,
    daemon: sum(threads) / gigabytes,
    thread: Math.max(...threads) / gigabytes,
    others: (machine - sum(threads)) / gigabytes,
  };
}

const pairs = new Map<string, Subject>();

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const index = subjects.indexOf(subject);
  const prefix = `h${index}`;
  const net = `10.226.${index}`;
  if (!pairs.has(subject)) pairs.set(subject, await staticPair(prefix, net, subject === OWN ? undefined : checkoutOf(subject)));
  const { client, server, address, daemons } = pairs.get(subject)!;
  const zeros = join(lab.folder, "zeros");
  const recording = join(lab.folder, "recording");
  const sandbox = [`${address}:${SANDBOX_PORT}`, PLAIN_BYTES];
  const toSink = [...sandbox, lab.namespacePath(`${prefix}b`), `${net}.2:${SINK_PORT}`, SEALED_BYTES];
  const toSandbox = [`${net}.2:${REPLAY_PORT}`, SEALED_BYTES, server, ...sandbox];

  writeFileSync(zeros, Buffer.alloc(ZEROS_BYTES));
  await at(`${prefix}b`, ["nft", DIVERT]);
  const send = await costOf(daemons[0]!, () => pump(client, [zeros, DATAGRAMS, ...toSink]));
  await pump(client, [zeros, RECORDED, ...toSink, recording]);
  const receive = await costOf(daemons[1]!, () => pump(lab.namespacePath(`${prefix}a`), [recording, DATAGRAMS, ...toSandbox]));
  await at(`${prefix}b`, ["nft", "delete table ip divert"]);
  rmSync(recording);
  return {
    sendGbps: send.gbps,
    sendDaemon: send.daemon,
    sendThread: send.thread,
    sendOthers: send.others,
    receiveGbps: receive.gbps,
    receiveDaemon: receive.daemon,
    receiveThread: receive.thread,
    receiveOthers: receive.others,
  };
}
