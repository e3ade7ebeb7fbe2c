// Two hosts with an emulated link between them (bench/sender/src/line.rs). The kernel segments all frames before the link, and the
// receiving host may merge them again (GRO), as with a NIC.
//
//   host a ── bridge ── TAP ══ weft-sender line ══ TAP ── bridge ── host b
import { StepError } from "../scripts/steps.mjs";
import { type Open, open, SENDER } from "./child.ts";
import { at, ip, lab, namespace, veth } from "./topology.ts";

export interface Link {
  /** in each direction */
  mbit: number;
  rttMs: number;
  queueKb: number;
  /** the probability for each frame */
  loss?: number;
  /** the probability that a frame overtakes the one before it */
  reordering?: number;
}

/** For setting up the hosts. */
const QUICK: Link = { mbit: 1000, rttMs: 0, queueKb: 1000 };
const READY_MS = 5000;

const lines: Open[] = [];

/** Like `twoHosts` in topology.ts. */
export async function distantHosts(prefix: string, net: string): Promise<void> {
  const middle = `${prefix}l`;
  await namespace(middle);
  for (const [index, side] of ["a", "b"].entries()) {
    const host = prefix + side;
    await namespace(host);
    await veth(host, "underlay", middle, `to-${side}`);
    await ip(middle, [
      `link add bridge-${side} up type bridge`,
      `tuntap add t${side} mode tap`,
      `link set t${side} txqueuelen 10000 master bridge-${side} up`,
      `link set to-${side} master bridge-${side} up`,
    ]);
    // A veth only merges what comes from a device without TSO.
    await at(middle, ["ethtool", "-K", `to-${side}`, "tso", "off"]);
    await at(host, ["ethtool", "-K", "underlay", "gro", "on"]);
    await ip(host, [`address add ${net}.${index + 1}/24 dev underlay`, "link set underlay up"]);
  }
  // A cable doesn't wait for the CPU.
  lines.push(open(lab.namespacePath(middle), ["chrt", "--fifo", "10", SENDER, "line"]));
  await useLink(QUICK);
}

/** Changes the links of all such hosts. */
export async function useLink({ mbit, rttMs, queueKb, loss = 0, reordering = 0 }: Link): Promise<void> {
  for (const line of lines) {
    const answer = line.line((text) => text === "ready", READY_MS);
    line.write(`${mbit} ${rttMs / 2} ${queueKb} ${loss} ${reordering}\n`);
    if ((await answer) === null) throw new StepError("the link emulator doesn't answer");
  }
}
