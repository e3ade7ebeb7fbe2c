// Two hosts with a real ufw, beside rules like those of Tailscale, form a cluster by following the messages.

import { resolve } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import type { Level } from "../../src/cli/doctor/check.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { type DockerHost, dockerHosts } from "../support/docker/docker-hosts.ts";
import { installUfw, shell } from "../support/firewalls/firewalls.ts";

const ALL = "closes the cluster's ports (TCP 7946, UDP 7946, UDP 4500, UDP 4789): run `ufw allow 7946/tcp && ";
const WITHOUT_VXLAN = "closes the cluster's ports (TCP 7946, UDP 7946, UDP 4500): run `ufw allow 7946/tcp && ";
const tailscale = (iptables: string): string => `${iptables} -N ts-input; ${iptables} -I INPUT -j ts-input
${iptables} -A ts-input -i tailscale0 -j ACCEPT; ${iptables} -A ts-input -p udp --dport 41641 -j ACCEPT`;
const attempt = (host: DockerHost, ...argv: string[]) => host.machine.do([resolve("bin/weft"), ...argv]);

it("names all closed ports at once, and accepts rules for single hosts", async () => {
  const world = await dockerHosts(2);
  onTestFinished(() => world.end());
  const [a, b] = world.hosts as [DockerHost, DockerHost];
  await Promise.all(
    [a, b].map(async (host) => {
      await installUfw(host, "nft");
      await Promise.all([host.startWeft(), shell(host, "ufw --force enable")]);
      await shell(host, ["iptables", "ip6tables"].map(tailscale).join("\n"));
    }),
  );
  const status = async () => fromStatus(await a.weft("status", "--format", "json"));
  const init = await attempt(a, "cluster", "init", "--advertise-address", a.address);
  expect(init.stderr).toContain(WITHOUT_VXLAN);
  await a.weft("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  expect((await attempt(a, "doctor")).stdout.replaceAll(/\s+/g, " ")).toContain("UDP 4789");
  await expectRemedy("firewall-blocks-cluster", status, ({ steps }) => shell(a, steps[0]!.text.replace("ADDRESS", b.address)));
  expect(await shell(a, "ufw status")).not.toMatch(/^4789.*Anywhere/m);

  // The TCP fallback replaces these two.
  await shell(a, "ufw delete allow 7946/udp; ufw delete allow 4500/udp");
  const join = /weft (cluster join .*)/.exec(init.stdout)![1]!.replaceAll("'", "").split(" ");
  const { stderr } = await attempt(b, ...join);
  expect(stderr).toContain(ALL);
  await shell(b, /run `(ufw [^`]*)`/.exec(stderr)![1]!.replace("ADDRESS", a.address));
  await b.weft("cluster", "leave");
  await b.weft(...join);
  const { stdout } = await attempt(a, "doctor");
  expect(stdout).toMatch(/^note +daemon\n.*ports \(UDP 7946, UDP 4500\)/m);
  // These machines have no name server.
  const rows: { Check: string; Level: Level }[] = JSON.parse((await attempt(a, "doctor", "--format", "json")).stdout);
  expect(rows.filter(({ Check, Level }) => Level === "problem" && Check !== "DNS servers")).toEqual([]);
  await expectRemedy("firewall-blocks-udp", status, () => shell(a, `ufw allow from ${b.address} to any port 4500,7946 proto udp`));
}, 300_000);
