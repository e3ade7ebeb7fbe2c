// What does Weft cost a small host without traffic? Ten containers run, and one of them has a domain and a health check. The figures are
// those of the cgroup with the daemon, Caddy and all their helpers. Memory is what the kernel can't reclaim: anonymous pages, and its own
// memory for that cgroup. The daemon is restarted first, because only the first one after an installation compiles its code.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { debianArchitecture } from "../scripts/package.ts";
import { caddyFor } from "../scripts/release/caddy.ts";
import { StepError } from "../scripts/steps.mjs";
import { HOST_ADDRESS } from "../test/support/oracle/machine.ts";
import { DockerHost, IMAGE, INSTALLED, NGINX } from "./docker-host.ts";
import { median } from "./statistics.ts";

export const subjects = ["ten containers and a domain"];
export const rounds = 1;

export const metrics = {
  memoryMb: { title: "idle: anonymous and kernel memory", unit: "MB", digits: 0 },
  kernelMb: { title: "of that, kernel memory", unit: "MB", digits: 0 },
  percentOfCore: { title: "idle: CPU time", unit: "% of a core", digits: 2 },
};

const CONTAINERS = 10;
const DOMAIN = "wiki.internal";
/** The first daemon stores its compiled code five seconds after its start. */
const COMPILED_MS = 6000;
const SETTLE_MS = 30_000;
/** The slowest periodic work comes once a minute. */
const SAMPLES = 12;
const SAMPLE_MS = 5000;

export interface Usage {
  memoryMb: number;
  kernelMb: number;
  cpuMs: number;
  atMs: number;
}

/** Returns the CPU time between two readings. */
export const percentOfCore = (first: Usage, last: Usage): number => ((last.cpuMs - first.cpuMs) / (last.atMs - first.atMs)) * 100;

/** Returns the cgroup's figures, with either version of cgroups. */
export function usage(host: DockerHost): Usage {
  const read = (file: string) => readFileSync(host.groupFile(file), "utf8");
  const field = (file: string, name: string) => Number(new RegExp(`^${name} (\\d+)$`, "m").exec(read(file))?.[1]);
  const isUnified = !Number.isNaN(field("memory.stat", "anon"));
  const [anonymous, kernel, cpuMs] = isUnified
    ? [field("memory.stat", "anon"), field("memory.stat", "kernel"), field("cpu.stat", "usage_usec") / 1e3]
    : [field("memory.stat", "rss"), Number(read("memory.kmem.usage_in_bytes")), Number(read("cpuacct.usage")) / 1e6];
  return { memoryMb: (anonymous + kernel) / 2 ** 20, kernelMb: kernel / 2 ** 20, cpuMs, atMs: performance.now() };
}

async function startContainers(host: DockerHost) {
  await host.must(["cp", join(await caddyFor(debianArchitecture()), "caddy"), `${INSTALLED}/bin`]);
  await wait(COMPILED_MS);
  await host.stopWeft();
  await host.startWeft();
  await host.docker("network", "create", "--driver", "weft", "shop");
  for (let number = 0; number < CONTAINERS; number++) {
    const labels = number === 0 ? ["--label", `weft.domain=${DOMAIN}`, "--label", "weft.health=http:80/"] : [];
    await host.docker("run", "--detach", "--name", `web-${number}`, "--network", "shop", ...labels, IMAGE, ...NGINX);
  }
  const patiently = ["--retry", "30", "--retry-delay", "1", "--retry-all-errors", "--max-time", "3"];
  const visit = ["curl", "-fsSk", "--noproxy", "*", ...patiently, "--connect-to", `::${HOST_ADDRESS}:`, `https://${DOMAIN}/`];
  const { code, stderr } = await host.machine.outside(visit);
  if (code !== 0) throw new StepError(`${DOMAIN} doesn't answer`, `${stderr}${await host.weft("status")}`);
}

export function measure(): Promise<Record<keyof typeof metrics, number>> {
  const host = new DockerHost("weft-bench-footprint");
  return host.during(async () => {
    await startContainers(host);
    await wait(SETTLE_MS);
    const first = usage(host);
    const samples = [];
    for (let sample = 0; sample < SAMPLES; sample++) samples.push(await wait(SAMPLE_MS).then(() => usage(host)));
    const last = samples.at(-1) ?? first;
    return {
      memoryMb: median(samples.map(({ memoryMb }) => memoryMb)),
      kernelMb: last.kernelMb,
      percentOfCore: percentOfCore(first, last),
    };
  });
}
