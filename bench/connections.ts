// How many requests do real nginx and redis answer on a network of Weft, compared with a bridge of the same Docker? New connections are
// opened one at a time, as a reverse proxy without keep-alive does, so each waits for the engine. On the busy host, a container for each
// core computes without a pause.
//
// Both networks take turns, a second each, and the result is the median of the pairs. Each turn has a new client container, because
// sockets in TIME_WAIT slow an old one down.
import { availableParallelism } from "node:os";
import { DockerHost, IMAGE, NGINX } from "./docker-host.ts";
import { median } from "./statistics.ts";
import { requestRate } from "./wrk.ts";

export const subjects = ["Weft / Docker's bridge"];

export const metrics = {
  quiet: { title: "new connections to nginx, quiet host", unit: "ratio", digits: 2 },
  busy: { title: "new connections to nginx, busy host", unit: "ratio", digits: 2 },
  nginx: { title: "requests to nginx on 16 established connections", unit: "ratio", digits: 2 },
  redis: { title: "requests to redis on 16 established connections", unit: "ratio", digits: 2 },
};

const NETWORKS = ["bridge", "weft"];

export interface Load {
  server: string;
  argv: (address: string) => string[];
  /** Finds the result in the output. Default: that of wrk. */
  rate?: RegExp;
  pairs: number;
}

export const LOADS: Record<"fresh" | "nginx" | "redis", Load> = {
  fresh: {
    server: "nginx",
    argv: (address) => ["wrk", "-t1", "-c1", "-d1s", "-H", "Connection: close", `http://${address}:80/`],
    pairs: 5,
  },
  nginx: {
    server: "nginx",
    argv: (address) => ["wrk", "-t1", "-c16", "-d1s", `http://${address}:80/`],
    pairs: 3,
  },
  redis: {
    server: "redis",
    argv: (address) => ["redis-benchmark", "-h", address, "-c", "16", "-n", "80000", "-t", "get", "--csv"],
    rate: /"GET","([\d.]+)"/,
    pairs: 3,
  },
};

/** Returns requests per second. */
export async function rateOn(host: DockerHost, driver: string, { server, argv, rate }: Load): Promise<number> {
  const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
  const address = await host.docker("inspect", "--format", format, `${server}-${driver}`);
  const output = await host.docker("run", "--rm", "--network", `on-${driver}`, IMAGE, ...argv(address));
  return requestRate(output, `${server}-${driver}`, rate);
}

async function ratio(host: DockerHost, load: Load) {
  const ratios = [];
  for (let pair = 0; pair < load.pairs; pair++) ratios.push((await rateOn(host, "weft", load)) / (await rateOn(host, "bridge", load)));
  return median(ratios);
}

export function measure(): Promise<Record<keyof typeof metrics, number>> {
  const host = new DockerHost("weft-bench-connections");
  return host.during(async () => {
    for (const driver of NETWORKS) {
      await host.docker("network", "create", "--driver", driver, `on-${driver}`);
      const start = ["run", "--detach", "--network", `on-${driver}`, "--name"];
      await host.docker(...start, `nginx-${driver}`, IMAGE, ...NGINX);
      await host.docker(...start, `redis-${driver}`, IMAGE, "redis-server", "--save", "", "--protected-mode", "no");
    }
    const onQuietHost = {
      nginx: await ratio(host, LOADS.nginx),
      redis: await ratio(host, LOADS.redis),
      quiet: await ratio(host, LOADS.fresh),
    };
    for (let core = 0; core < availableParallelism(); core++)
      await host.docker("run", "--detach", "--network", "none", IMAGE, "sh", "-c", "while :; do :; done");
    return { ...onQuietHost, busy: await ratio(host, LOADS.fresh) };
  });
}
