// How long does the tutorial's site pause if a daemon is killed, hangs or is restarted? The site has a domain and allowlists, and its database
// is on another host (test/support/stock/news-site.ts). systemd has to notice the hang.
import { importSupport } from "../scripts/tests/import-support.mjs";

/** @typedef {typeof import("../test/support/stock/news-site.ts")} Sites */

const EVENTS = { "kill -9": "kill -KILL $old", hang: "kill -STOP $old", restart: "systemctl restart weft" };
const PID = "$(cat /var/lib/weft/lock)";
/** bin/handover waits before the next start, if a daemon has crashed within this time. */
const CRASHES_APART_S = 13;

export const subjects = Object.keys(EVENTS).flatMap((event) => [`${event} on a`, `${event} on b`]);
export const metrics = {
  gapS: { title: "longest time without a stored row", unit: "s", digits: 1 },
  failures: { title: "failed, of five requests a second", unit: "requests", digits: 0 },
};

/** @type {{ lab: import("../test/support/hosts.ts").Lab, site: ReturnType<Sites["NewsSite"]["start"]> } | null} */
let stage = null;
let measured = 0;

async function prepare() {
  const [hosts, sites] = await importSupport("hosts.ts", "stock/news-site.ts");
  const lab = new /** @type {typeof import("../test/support/hosts.ts")} */ (hosts).Lab();
  return { lab, site: /** @type {Sites} */ (sites).NewsSite.start(lab) };
}

/** @param {string} subject @param {{ rounds: number }} options */
export async function measure(subject, { rounds }) {
  const [event, name] = /** @type {[keyof typeof EVENTS, "a" | "b"]} */ (subject.split(" on "));
  let isOver = true;
  stage ??= await prepare();
  try {
    const site = await stage.site;
    const sh = (/** @type {string} */ script) => site[name].system.must("sh", "-ec", script);
    await sh(`until [ $(ps -o etimes= -p ${PID}) -ge ${CRASHES_APART_S} ]; do sleep 1; done`);
    const { gapMs, failures } = await site.during(() => sh(`old=${PID}; ${EVENTS[event]}; while [ "${PID}" = $old ]; do sleep 0.2; done`));
    isOver = ++measured === rounds * subjects.length;
    return { gapS: gapMs / 1000, failures };
  } finally {
    if (isOver) await stage.lab.dispose();
  }
}
