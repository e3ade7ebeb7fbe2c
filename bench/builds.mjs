// How much CPU time do the daemons take for a GB of TCP between two hosts, and how long do responses take, compared with another
// build of Weft? The daemons of both builds run at the same time and have traffic in turn, each of them first in every other round.
// WEFT_OTHER names the other build's checkout. With WEFT_CABLES=1, the sandboxes of this build have veths, so the figures say what those
// cost packets that the kernel doesn't forward by itself.
import { measure as calls } from "./calls.mjs";
import { measure as roundTrips } from "./rtt.mjs";
import { throughput } from "./tcp.mjs";
import { lab, vethPair, weftPair } from "./topology.mjs";

const other = process.env.WEFT_OTHER;
export const unable = other === undefined ? "is left out: it needs WEFT_OTHER=FOLDER, the checkout of another build" : null;

/** The third byte of the network's addresses, and the number in its sandboxes' names. */
const NETWORKS = { overlay: [0, 1], "encrypted overlay": [1, 4] };
export const subjects = unable === null ? Object.keys(NETWORKS) : [];

export const metrics = {
  ownSecondsPerGb: { title: "CPU time of both daemons for a GB", unit: "s", digits: 3 },
  otherSecondsPerGb: { title: "the same, other build", unit: "s", digits: 3 },
  ratio: { title: "this build / the other one", unit: "", digits: 3 },
  ownGbps: { title: "TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  otherGbps: { title: "the same, other build", unit: "Gbit/s", digits: 2 },
  ownRttUs: { title: "request and response, p50", unit: "us", digits: 1 },
  otherRttUs: { title: "the same, other build", unit: "us", digits: 1 },
  own100Us: { title: "response at 100 requests a second, p50", unit: "us", digits: 0 },
  other100Us: { title: "the same, other build", unit: "us", digits: 0 },
};

/** The daemons of both builds. @type {{ prefix: string, daemons: number[] }[]} */
let pairs = [];

/** @param {string} title @param {{ seconds: number }} options */
export async function measure(title, options) {
  if (pairs.length === 0) {
    pairs = [
      { prefix: "t", daemons: await (process.env.WEFT_CABLES === "1" ? vethPair : weftPair)("t", "10.225.0") },
      { prefix: "o", daemons: await weftPair("o", "10.224.0", other) },
    ];
  }
  const [net, sandbox] = NETWORKS[/** @type {keyof typeof NETWORKS} */ (title)];
  /** @type {Record<string, { seconds: number, gbps: number, rttUs: number, at100Us: number }>} */
  const samples = {};
  for (const { prefix, daemons } of pairs) {
    const [client, server] = [lab.namespacePath(`${prefix}a${sandbox}`), lab.namespacePath(`${prefix}b${sandbox}`)];
    const subject = { key: title, title, client, server, address: `10.213.${net}.12`, daemons };
    const { daemonSecondsPerGb: seconds, gbps } = await throughput(subject, 1, options.seconds);
    const [rttUs, at100Us] = [(await roundTrips(subject, options)).p50Us, (await calls(subject, options)).at100Us ?? Number.NaN];
    samples[prefix] = { seconds, gbps, rttUs, at100Us };
  }
  if (title === subjects.at(-1)) pairs.reverse();
  const { t: own, o: others } = /** @type {Record<"t" | "o", (typeof samples)[string]>} */ (samples);
  return {
    ...{ ownSecondsPerGb: own.seconds, otherSecondsPerGb: others.seconds, ratio: own.seconds / others.seconds },
    ...{ ownGbps: own.gbps, otherGbps: others.gbps },
    ...{ ownRttUs: own.rttUs, otherRttUs: others.rttUs, own100Us: own.at100Us, other100Us: others.at100Us },
  };
}
