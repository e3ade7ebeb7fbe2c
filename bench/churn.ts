// Unrest in a cluster: 20 sandboxes a second come and go, and the last host loses its link every other moment.
import { setTimeout as wait } from "node:timers/promises";
import { plug } from "../scripts/lab/link.ts";
import { createSandbox, LINK, type Member, members, nextName, removeSandbox } from "./cluster-hosts.ts";
import { lab } from "./topology.ts";

const INTERVAL_MS = 50;
/** How long a sandbox lives, and how long the flapping host stays on and off. */
const LIFE_MS = 1000;
const FLAP_MS = 2000;
/** Limits the work on a machine that can't keep up. Otherwise, it would soon do nothing else. */
const AT_ONCE = 40;

/** Returns the result of `work`, which receives the hosts that don't flap. */
export async function withChurn<T>(work: (hosts: Member[]) => Promise<T>): Promise<T> {
  const hosts = members.slice(0, -1);
  const flapping = members.at(-1)!;
  let isOver = false;
  let living = 0;
  const live = async (host: Member) => {
    living++;
    const name = nextName();
    await createSandbox(host, name);
    await wait(LIFE_MS);
    await removeSandbox(host, name);
    living--;
  };
  const churn = async () => {
    const lives = [];
    for (let n = 0; !isOver; n++) {
      if (living < AT_ONCE) lives.push(live(hosts[n % hosts.length]!));
      await wait(INTERVAL_MS);
    }
    await Promise.all(lives);
  };
  const flap = async () => {
    for (let isIn = false; !isOver; isIn = !isIn) {
      await plug(lab, LINK, flapping.name, isIn);
      await wait(FLAP_MS);
    }
    await plug(lab, LINK, flapping.name, true);
  };
  const around = Promise.all([churn(), flap()]);
  try {
    return await work(hosts);
  } finally {
    isOver = true;
    await around;
  }
}
