// TCP between two programs over an encrypted tunnel (program-pair.ts), on hosts that a veth with an MTU of 1500 connects. wireguard-go's
// netstack isn't Tailscale's tsnet, which has its own, faster connection to the same TCP stack. WEFT_OTHER adds other builds.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasGo } from "../test/support/oracle/engines.ts";
import { checkoutOf, OTHERS } from "./builds.ts";
import { measurementsOf, netstackProgram, weftProgram, withServer } from "./program-pair.ts";
import { blockUdp } from "./tcp-fallback.ts";
import { twoHosts } from "./topology.ts";

export const EMBEDDED = "embedded host";
export const NETSTACK = "wireguard-go netstack";
export const OVER_TCP = "embedded host, over TCP";
const ONE_PROCESS = "embedded hosts in one process";
export const subjects = [EMBEDDED, OVER_TCP, ONE_PROCESS, ...OTHERS, ...(hasGo() ? [NETSTACK] : [])];
export const isShuffled = true;

export const metrics = {
  mbps: { title: "one TCP stream between programs", unit: "Mbit/s", digits: 0 },
  freshMbps: { title: "the same in new processes, which haven't had 2,000 connections", unit: "Mbit/s", digits: 0 },
  roundTripUs: { title: "round trip of one byte", unit: "µs", digits: 0 },
  firstMs: { title: "from the start to the first answer", unit: "ms", digits: 0 },
  againMs: { title: "the same for a host that has joined before, with stateDir", unit: "ms", digits: 0 },
  idleMb: { title: "memory of 1,000 idle connections", unit: "MB", digits: 1 },
  moreIdleMb: { title: "memory of a further 1,000", unit: "MB", digits: 1 },
};

const OPEN = { prefix: "pg", net: "10.232.0" };
const WITHOUT_UDP = { prefix: "pt", net: "10.232.2" };

async function prepare() {
  for (const { prefix, net } of [OPEN, WITHOUT_UDP]) await twoHosts(prefix, net);
  await blockUdp(WITHOUT_UDP.prefix);
}

function measureWeft(program: string[], seconds: number) {
  const stateDir = mkdtempSync(join(tmpdir(), "weft-bench-"));
  return withServer(program, OPEN, async (client) => {
    const figures = await client("client", seconds);
    // The first run joins.
    await client("stored", stateDir);
    return { ...figures, ...(await client("stored", stateDir)) };
  }).finally(() => rmSync(stateDir, { recursive: true }));
}

let prepared: Promise<void> | undefined;

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  prepared ??= prepare();
  await prepared;
  if (subject === OVER_TCP) return await withServer(weftProgram(), WITHOUT_UDP, (client) => client("client", seconds));
  if (subject === ONE_PROCESS) return await measurementsOf(`${OPEN.prefix}a`, [...weftProgram(), "both", "", String(seconds)]);
  const isWeft = subject !== NETSTACK;
  const program = isWeft ? weftProgram(subject === EMBEDDED ? undefined : checkoutOf(subject)) : await netstackProgram();
  const figures = await (isWeft ? measureWeft(program, seconds) : withServer(program, OPEN, (client) => client("client", seconds)));
  const { mbps = 0 } = await withServer(program, OPEN, (client) => client("download", seconds));
  return { ...figures, freshMbps: mbps };
}
