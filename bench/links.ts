// What does one TCP stream get on links as users have them, and how long does a ping take meanwhile? The links are emulated (line.ts),
// and the kernel's TCP uses cubic. Programs have their own, and no ping. WEFT_OTHER adds the encrypted overlays of other builds.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { checkoutOf, OTHERS } from "./builds.ts";
import { distantHosts, type Link, useLink } from "./line.ts";
import { netstackProgram, weftProgram, withServer } from "./program-pair.ts";
import { throughput } from "./tcp.ts";
import { reconnect, tcpFallbackPair } from "./tcp-fallback.ts";
import { soon } from "./time.ts";
import { lab, type Subject, weftPair } from "./topology.ts";
import { tunnelPair } from "./tunnels.ts";

const ALL_LINKS: Record<string, Link> = {
  clouds: { mbit: 300, rttMs: 20, queueKb: 750 },
  reordered: { mbit: 300, rttMs: 20, queueKb: 750, reordering: 0.01 },
  policer: { mbit: 300, rttMs: 0.5, queueKb: 40 },
  lossy: { mbit: 300, rttMs: 0.5, queueKb: 400, loss: 0.005 },
  home: { mbit: 40, rttMs: 20, queueKb: 60 },
  wifi: { mbit: 100, rttMs: 20, queueKb: 250, loss: 0.001 },
  continents: { mbit: 100, rttMs: 250, queueKb: 3000 },
};
const CHOSEN = process.env.WEFT_BENCH_LINKS?.split(",") ?? Object.keys(ALL_LINKS);
const UNKNOWN = CHOSEN.filter((name) => !(name in ALL_LINKS));

export const unable =
  UNKNOWN.length === 0 ? null : `is left out: WEFT_BENCH_LINKS has ${UNKNOWN.join(", ")}: use ${Object.keys(ALL_LINKS).join(", ")}`;
export const LINKS = unable === null ? CHOSEN : [];
export const LOSSLESS = LINKS.filter((name) => ALL_LINKS[name]!.loss === undefined);
export const BARE = "no tunnel";
export const OVER_TCP = "over TCP";
export const TUNNELS = ["encrypted", OVER_TCP, "plain", "wireguard-go", ...OTHERS];
export const PROGRAMS = "programs";
export const NETSTACK = "programs, with netstack";
export const subjects = LINKS.flatMap((link) => [BARE, ...TUNNELS, PROGRAMS, NETSTACK].map((path) => `${link}: ${path}`));
export const isShuffled = true;

export const metrics = {
  mbps: { title: "TCP, 1 stream", unit: "Mbit/s", digits: 0 },
  loadedMs: { title: "ping during that stream, mean", unit: "ms", digits: 1 },
};

/** Slow start takes this long, and isn't counted. */
const OMITTED_S = 1;
const NET = "10.238.0";
const TCP_HOSTS = { prefix: "lt", net: "10.235.0" };
const PROGRAM_HOSTS = { prefix: "lp", net: "10.238.1" };

async function prepare(): Promise<Record<string, Subject | undefined>> {
  const [plain, encrypted] = await weftPair("l", NET, undefined, distantHosts);
  const wireguard = await tunnelPair("Tailscale's wireguard-go", "lw", "10.219.0", distantHosts);
  console.log(`wireguard-go ${wireguard.version}`);
  const hosts = { client: lab.namespacePath("la"), server: lab.namespacePath("lb") };
  const paths: Record<string, Subject | undefined> = {
    [BARE]: { key: BARE, title: BARE, ...hosts, address: `${NET}.2`, daemons: [] },
    encrypted,
    plain,
  };
  paths[OVER_TCP] = await tcpFallbackPair(TCP_HOSTS.prefix, TCP_HOSTS.net, distantHosts);
  paths["wireguard-go"] = wireguard;
  for (const [index, name] of OTHERS.entries())
    paths[name] = (await weftPair(`l${index}`, `10.239.${index}`, checkoutOf(name), distantHosts))[1];
  for (const path of Object.values(paths)) await soon(() => ping(path as Subject, 1));
  return paths;
}

/** Returns the mean in milliseconds. */
async function ping({ client, address }: Subject, seconds: number) {
  const text = await run(inNamespace(client, ["ping", "-nq", "-i", "0.05", "-w", String(seconds), address]));
  return Number(/= [\d.]+\/([\d.]+)/.exec(text)?.[1]);
}

let prepared: ReturnType<typeof prepare> | undefined;

let programHosts: Promise<void> | undefined;

async function measurePrograms(program: string[], link: Link, seconds: number) {
  programHosts ??= distantHosts(PROGRAM_HOSTS.prefix, PROGRAM_HOSTS.net);
  await programHosts;
  await useLink(link);
  return await withServer(program, PROGRAM_HOSTS, (client) => client("download", seconds));
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  const [linkName = "", name = ""] = subject.split(": ");
  const link = ALL_LINKS[linkName]!;
  if (name === PROGRAMS) return await measurePrograms(weftProgram(), link, seconds);
  if (name === NETSTACK) return await measurePrograms(await netstackProgram(), link, seconds);
  prepared ??= prepare();
  const path = (await prepared)[name]!;
  await useLink(link);
  if (name === OVER_TCP) await reconnect(path, TCP_HOSTS.prefix, TCP_HOSTS.net);
  const stream = throughput(path, 1, seconds, ["--omit", String(OMITTED_S)]);
  const [{ gbps }, loadedMs] = await Promise.all([stream, ping(path, OMITTED_S + Math.ceil(seconds))]);
  return { mbps: gbps * 1000, loadedMs };
}
