// How does this build compare with others, between two hosts? WEFT_OTHER names commits or built checkouts, with commas between them. Each
// is a cluster with default settings. In each round, all builds and the kernel's plain VXLAN take turns in random order.
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { optimisedCheckout } from "../test/support/packages/earlier.ts";
import { serveHttp } from "./balancers.ts";
import { silence } from "./restart.ts";
import { measure as roundTrips } from "./rtt.ts";
import { newConnections } from "./service.ts";
import { throughput } from "./tcp.ts";
import { soon } from "./time.ts";
import { kernelOverlay, lab, type Subject, startDefaultDaemon, weftPair } from "./topology.ts";

export const OTHERS = process.env.WEFT_OTHER?.split(",") ?? [];
const [OWN, KERNEL] = ["this build", "kernel, unencrypted"];

export const unable = OTHERS.length === 0 ? "is left out: it needs WEFT_OTHER=COMMIT, or the folder of another build" : null;
export const subjects = unable === null ? [OWN, ...OTHERS, KERNEL] : [];
export const isShuffled = true;

export const metrics = {
  requests: { title: "HTTP requests, each by a new connection", unit: "1/s", digits: 0 },
  gbps1: { title: "TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  secretGbps: { title: "encrypted: TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  secondsPerGb: { title: "encrypted: CPU time of both daemons for a GB", unit: "s", digits: 3 },
  p50Us: { title: "encrypted: request and response, p50", unit: "us", digits: 1 },
  restartSeconds: { title: "encrypted: without traffic while a daemon is stopped and started", unit: "s", digits: 3 },
};

/** Returns the folder of a build, which is named by that folder or by its commit. */
export const checkoutOf = (name: string): string => (existsSync(join(name, "bin/weft")) ? resolve(name) : optimisedCheckout(name));

/** Returns the plain and the encrypted path of each subject. */
async function prepare() {
  const paths = new Map<string, Subject[]>([[KERNEL, [await kernelOverlay("ok", "10.225.99", true)]]]);
  serveHttp(lab, "okb1");
  for (const [at, name] of [OWN, ...OTHERS].entries()) {
    const pair = await weftPair(`o${at}`, `10.225.${at}`, name === OWN ? undefined : checkoutOf(name));
    paths.set(name, pair);
    serveHttp(lab, `o${at}b1`, pair[0]!.server);
  }
  // The servers take a moment to listen.
  for (const [plain] of paths.values()) await soon(() => newConnections(plain as Subject, 1));
  return paths;
}

/**
 * Stops and starts the daemon of the server's host.
 * @param at the build's index
 */
async function restartServer(at: number, path: Subject) {
  const daemons = path.daemons as [number, number];
  await lab.end(daemons[1]);
  daemons[1] = await startDefaultDaemon(`o${at}b`, `10.225.${at}.2`);
}

let prepared: ReturnType<typeof prepare> | undefined;

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  prepared ??= prepare();
  const [plain, encrypted] = (await prepared).get(subject) as [Subject, Subject?];
  const figures = { requests: await newConnections(plain, seconds), gbps1: (await throughput(plain, 1, seconds)).gbps };
  if (encrypted === undefined) return figures;
  const { gbps, daemonSecondsPerGb } = await throughput(encrypted, 1, seconds);
  return {
    ...figures,
    secretGbps: gbps,
    secondsPerGb: daemonSecondsPerGb,
    p50Us: (await roundTrips(encrypted, { seconds: seconds / 2 })).p50Us,
    restartSeconds: await silence(encrypted, () => restartServer(subjects.indexOf(subject), encrypted)),
  };
}
