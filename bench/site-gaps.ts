// How long does the tutorial's site pause if a daemon is killed, hangs or is restarted? The site has a domain and allowlists, and its
// database is on another host (test/support/stock/news-site.ts). systemd has to notice the hang.
import { Lab } from "../test/support/hosts.ts";
import { NewsSite } from "../test/support/stock/news-site.ts";

const EVENTS = { "kill -9": "kill -KILL $old", hang: "kill -STOP $old", restart: "systemctl restart weft" };
const PID = "$(cat /var/lib/weft/lock)";
/** bin/handover waits before the next start, if a daemon has crashed within this time. */
const CRASHES_APART_S = 13;

export const subjects = Object.keys(EVENTS).flatMap((event) => [`${event} on a`, `${event} on b`]);
export const metrics = {
  gapS: { title: "longest time without a stored row", unit: "s", digits: 1 },
  failures: { title: "failed, of five requests a second", unit: "requests", digits: 0 },
};

const lab = new Lab();
let started: Promise<NewsSite> | undefined;
let measured = 0;

export async function measure(subject: string, { rounds }: { rounds: number }): Promise<Record<keyof typeof metrics, number>> {
  const [event, name] = subject.split(" on ") as [keyof typeof EVENTS, "a" | "b"];
  let isOver = true;
  started ??= NewsSite.start(lab);
  try {
    const site = await started;
    const sh = (script: string) => site[name].system.must("sh", "-ec", script);
    await sh(`until [ $(ps -o etimes= -p ${PID}) -ge ${CRASHES_APART_S} ]; do sleep 1; done`);
    const { gapMs, failures } = await site.during(() => sh(`old=${PID}; ${EVENTS[event]}; while [ "${PID}" = $old ]; do sleep 0.2; done`));
    isOver = ++measured === rounds * subjects.length;
    return { gapS: gapMs / 1000, failures };
  } finally {
    if (isOver) await lab.dispose();
  }
}
