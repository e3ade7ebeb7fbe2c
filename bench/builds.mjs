// How does this build compare with others, between two hosts? WEFT_OTHER names commits or built checkouts, with commas between them. All
// daemons run at the same time, with default settings. In each round, all builds and the kernel's plain VXLAN take turns in random order.
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { importSupport } from "../scripts/tests/import-support.mjs";
import { serveHttp } from "./balancers.mjs";
import { soon } from "./mesh.mjs";
import { silence } from "./restart.mjs";
import { measure as roundTrips } from "./rtt.mjs";
import { newConnections } from "./service.mjs";
import { throughput } from "./tcp.mjs";
import { kernelOverlay, lab, startDaemon, weftPair } from "./topology.mjs";

/** @typedef {import("./topology.mjs").Subject} Subject */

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

/** Returns the folder of a build, which is named by that folder or by its commit. @param {string} name */
export async function checkoutOf(name) {
  if (existsSync(join(name, "bin/weft"))) return resolve(name);
  const [earlier] = await importSupport("packages/earlier.ts");
  return /** @type {typeof import("../test/support/packages/earlier.ts")} */ (earlier).optimisedCheckout(name);
}

/** Returns the plain and the encrypted path of each subject. */
async function prepare() {
  /** @type {Map<string, Subject[]>} */
  const paths = new Map([[KERNEL, [await kernelOverlay("ok", "10.225.99", true)]]]);
  serveHttp(lab, "okb1");
  for (const [at, name] of [OWN, ...OTHERS].entries()) {
    paths.set(name, await weftPair(`o${at}`, `10.225.${at}`, name === OWN ? undefined : await checkoutOf(name)));
    serveHttp(lab, `o${at}b1`);
  }
  // The servers take a moment to listen.
  for (const [plain] of paths.values()) await soon(() => newConnections(/** @type {Subject} */ (plain), 1));
  return paths;
}

/** Stops and starts the daemon of the server's host. @param {number} at the build's index @param {Subject} path */
async function restartServer(at, path) {
  const daemons = /** @type {[number, number]} */ (path.daemons);
  await lab.end(daemons[1]);
  daemons[1] = await startDaemon(`o${at}b`, `10.225.${at}.2`);
}

/** @type {ReturnType<typeof prepare> | undefined} */
let prepared;

/** @param {string} subject @param {{ seconds: number }} options @returns {Promise<Record<string, number>>} */
export async function measure(subject, { seconds }) {
  prepared ??= prepare();
  const [plain, encrypted] = /** @type {[Subject, Subject?]} */ ((await prepared).get(subject));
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
