// What a connection for each request costs: the same requests through this door and through that of 0.3.0, which kept its connections.
// The figures depend on the machine, and none is asserted.
// @needs release:16d71a77 partner:door:newest
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { debianPackages } from "../../scripts/setup.mjs";
import { Daemon, eventually } from "../support/daemon.ts";
import { pidOf, serving, startMember } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { unpackPartner } from "../support/packages/partners.ts";

await debianPackages({ "apache2-utils": "ab" });
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const EARLIER = earlierWeft("16d71a77");
const SERVICES = { plain: [], sticky: ["--affinity", "client"] };
const [ROUNDS, REQUESTS] = [3, 2000];

const lab = new Lab();
afterAll(() => lab.dispose());

/** The CPU time of a process in milliseconds (proc_pid_stat(5), with 100 ticks a second). */
function processorMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  return 10 * (Number(fields[11]) + Number(fields[12]));
}

type Load = (service: string, requests: number) => Promise<string>;

async function open(name: string, folder: string, weft?: string): Promise<Load> {
  const [host, outside] = [await lab.host(name), await lab.host(`${name}-out`)];
  await lab.wire([host, "up0", "10.79.0.1/24"], [outside, "down0", "10.79.0.2/24"]);
  const daemon = await Daemon.start(lab, host, { nodeName: name, env: { PATH: `${folder}:${process.env.PATH}` }, ...(weft && { weft }) });
  await daemon.must("network", "create", "shop");
  const through = (service: string): string[] => ["-H", `Host: ${service}.internal`, "https://10.79.0.1/"];
  for (const [service, flags] of Object.entries(SERVICES)) {
    await daemon.must(
      "service",
      "create",
      "--network",
      "shop",
      "--health",
      "http:5000/",
      ...flags,
      "--domain",
      `${service}.internal`,
      service,
    );
    for (const number of [1, 2]) await startMember(daemon, `${service}-${number}`, service);
    await serving(daemon, service, `${service}-1`, `${service}-2`);
    const curl = ["curl", "-sfk", "--noproxy", "*", "--connect-to", "::10.79.0.1:", `https://${service}.internal/`];
    await eventually("the site opens", async () => (await outside.execute(curl)).code === 0);
  }
  const pids = [await pidOf(daemon, `door-${name}`), daemon.pid];
  return async (service, requests) => {
    const before = pids.map(processorMs);
    const output = await outside.must(["ab", "-klq", "-c", "16", "-n", String(requests), ...through(service)], { timeoutMs: 200_000 });
    expect(output).toMatch(/Failed requests: +0\n/);
    expect(output).not.toContain("Non-2xx");
    const [caddy, own] = pids.map((pid, at) => ((processorMs(pid) - before[at]!) / requests).toFixed(2));
    return `${/Requests per second: +(\d+)/.exec(output)![1]}/s, each takes Caddy ${caddy} ms and the daemon ${own} ms`;
  };
}

it("answers all requests of 16 visitors", { timeout: 500_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-rates-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o755);
  copyFileSync(CADDY, join(folder, "caddy"));
  const [earlier, now] = [await open("a", folder, EARLIER), await open("b", folder)];
  for (let round = 0; round < ROUNDS; round++) {
    const figures = [await earlier("plain", REQUESTS), await now("plain", REQUESTS), await now("sticky", REQUESTS)];
    console.log(["0.3.0", "now", "now, with affinity"].map((what, at) => `${what}: ${figures[at]}`).join("\n"));
  }
});
