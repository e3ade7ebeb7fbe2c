// What does it cost to observe containers on Docker's own bridge? Requests per second of real nginx and redis, and the idle daemon's CPU
// time and memory with ten containers, each against the same daemon after `weft observe off`.
//
// Both take turns in changing order, and the result is the median of the pairs. Client and server are both observed.
import { setTimeout as wait } from "node:timers/promises";
import { LOADS, rateOn } from "./connections.ts";
import { DockerHost, IMAGE, NGINX } from "./docker-host.ts";
import { percentOfCore, usage } from "./footprint.ts";
import { median } from "./statistics.ts";

export const subjects = ["observed / not observed"];
export const rounds = 1;

export const metrics = {
  nginx: { title: "requests to nginx on 16 established connections", unit: "ratio", digits: 3 },
  redis: { title: "requests to redis on 16 established connections", unit: "ratio", digits: 3 },
  fresh: { title: "new connections to nginx", unit: "ratio", digits: 3 },
  percentOfCore: { title: "idle: more CPU time", unit: "% of a core", digits: 2 },
  memoryMb: { title: "idle: more anonymous and kernel memory", unit: "MB", digits: 1 },
};

const CONTAINERS = 10;
/** These are multiplied by --seconds. */
const PAIRS = 4;
const IDLE_MS = 10_000;

async function restart(host: DockerHost, isOn: boolean) {
  await host.must([host.command, "observe", isOn ? "on" : "off"]);
  await host.stopWeft();
  await host.startWeft();
}

async function idle(host: DockerHost, isOn: boolean, ms: number) {
  await restart(host, isOn);
  await wait(ms);
  const first = usage(host);
  await wait(ms);
  const last = usage(host);
  return { memoryMb: last.memoryMb, percentOfCore: percentOfCore(first, last) };
}

async function rates(host: DockerHost, isOn: boolean) {
  await restart(host, isOn);
  const [nginx, redis] = [await rateOn(host, "bridge", LOADS.nginx), await rateOn(host, "bridge", LOADS.redis)];
  return { nginx, redis, fresh: await rateOn(host, "bridge", LOADS.fresh) };
}

export function measure(_: string, { seconds }: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const host = new DockerHost("weft-bench-observe", { hasCgroupV2: true });
  return host.during(async () => {
    await host.docker("network", "create", "on-bridge");
    const start = ["run", "--detach", "--network", "on-bridge", "--name"];
    await host.docker(...start, "redis-bridge", IMAGE, "redis-server", "--save", "", "--protected-mode", "no");
    for (let number = 1; number < CONTAINERS; number++)
      await host.docker(...start, number === 1 ? "nginx-bridge" : `web-${number}`, IMAGE, ...NGINX);
    const pairs: Record<"on" | "off", Awaited<ReturnType<typeof rates>>>[] = [];
    while (pairs.length < PAIRS * seconds) {
      const isOnFirst = pairs.length % 2 === 0;
      const [first, second] = [await rates(host, isOnFirst), await rates(host, !isOnFirst)];
      pairs.push(isOnFirst ? { on: first, off: second } : { on: second, off: first });
    }
    const ratio = (load: "nginx" | "redis" | "fresh") => median(pairs.map(({ on, off }) => on[load] / off[load]));
    const [off, on] = [await idle(host, false, IDLE_MS * seconds), await idle(host, true, IDLE_MS * seconds)];
    const more = { percentOfCore: on.percentOfCore - off.percentOfCore, memoryMb: on.memoryMb - off.memoryMb };
    return { nginx: ratio("nginx"), redis: ratio("redis"), fresh: ratio("fresh"), ...more };
  });
}
