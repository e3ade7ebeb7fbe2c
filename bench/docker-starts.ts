// How long forty containers take to start at once, and to return when Docker and Weft start as at a boot. Each has a published port. The
// figures for Weft are multiples of the time on Docker's bridge in the same round.
import { StepError } from "../scripts/steps.mjs";
import { DockerHost, IMAGE, NGINX } from "./docker-host.ts";

const COUNT = 40;

export const subjects = ["forty containers"];
export const metrics = {
  bridgeUp: { title: "start on Docker's bridge", unit: "s", digits: 1 },
  up: { title: "start, Weft / Docker's bridge", unit: "ratio", digits: 2 },
  bridgeBoot: { title: "boot on Docker's bridge", unit: "s", digits: 1 },
  boot: { title: "boot, Weft / Docker's bridge", unit: "ratio", digits: 2 },
};

/** Returns the seconds until `start` has ended and all ports answer. */
async function untilServing(host: DockerHost, start: () => Promise<unknown>) {
  const startedMs = performance.now();
  await start();
  const all = `http://127.0.0.1:[9000-${9000 + COUNT - 1}]/`;
  const text = await host.must(["curl", "-s", "--noproxy", "*", "--retry", "20", "--retry-all-errors", "--retry-delay", "1", all]);
  if (text !== "hello".repeat(COUNT)) throw new StepError("some containers don't answer", text);
  return (performance.now() - startedMs) / 1000;
}

async function times(host: DockerHost, driver: string) {
  const names = Array.from({ length: COUNT }, (_, n) => `app${n}`);
  const options = ["--restart", "always", "--network", "apps", IMAGE, ...NGINX];
  await host.docker("network", "create", "--driver", driver, "apps");
  await Promise.all(names.map((name, n) => host.docker("create", "--name", name, "-p", `${9000 + n}:80`, ...options)));
  const url = `http://docker/containers/{${names.join()}}/start`;
  const up = await untilServing(host, () =>
    host.must(["curl", "-fsSZ", "--parallel-immediate", "-XPOST", "--unix-socket", "/run/docker.sock", url]),
  );
  await host.stopDocker();
  await host.stopWeft();
  await host.startWeft();
  const boot = await untilServing(host, () => host.startDocker());
  await host.docker("rm", "--force", ...names);
  await host.docker("network", "rm", "apps");
  return { up, boot };
}

export function measure(): Promise<Record<keyof typeof metrics, number>> {
  const host = new DockerHost("weft-bench-starts");
  return host.during(async () => {
    const first = Math.random() < 0.5 ? await times(host, "bridge") : null;
    const weft = await times(host, "weft");
    const bridge = first ?? (await times(host, "bridge"));
    return { bridgeUp: bridge.up, up: weft.up / bridge.up, bridgeBoot: bridge.boot, boot: weft.boot / bridge.boot };
  });
}
