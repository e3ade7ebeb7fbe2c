// @needs cnitool
import { expect, it } from "vitest";
import { list, podmanSteps, WEFT } from "../support/containers/podman-steps.ts";
import { exposureOf, ONE_TAP } from "../support/fast-path/net-admin.ts";
import { EDITION } from "../support/packages/partners.ts";
import { cniTool } from "../support/programs/go-programs.ts";

const edition = EDITION ?? "debian12";
const hosts = podmanSteps(edition);

const CNITOOL = await cniTool();

const followed = async (): Promise<void> => {
  const { a } = hosts;
  const tuning = { type: "tuning", sysctl: { "net.ipv4.conf.eth0.arp_notify": "1" }, mtu: 1300 };
  await a.write("/etc/cni/net.d/tuned.conflist", list("tuned", { ...WEFT, subnets: ["10.82.0.0/24"] }, tuning, { type: "firewall" }));
  await a.shell("ip netns add tuned");
  const tool = (command: string): string => `CNI_PATH=/opt/cni/bin NETCONFPATH=/etc/cni/net.d ${CNITOOL} ${command} tuned /run/netns/tuned`;
  expect(JSON.parse(await a.shell(tool("add")))).toMatchObject({ ips: [{ address: "10.82.0.2/24", gateway: "10.82.0.1" }] });
  expect(await a.shell("ip -n tuned link show eth0")).toContain("mtu 1300");
  await a.shell(tool("check"));
  await a.shell("ip netns exec tuned ping -c 1 -w 5 192.0.2.2");
  await a.shell(tool("del"));
  expect(await a.shell("ip -n tuned -o link")).not.toContain("eth0");
  const options = { "weft.egress": "192.0.2.2" };
  await a.write("/etc/cni/net.d/agents.conflist", list("agents", { ...WEFT, subnets: ["10.83.0.0/24"], options }));
  const ofAgents = (command: string): Promise<string> => a.shell(tool(command).replace(" tuned ", " agents "));
  await ofAgents("add");
  await a.shell("ip netns exec tuned ping -c 1 -w 5 192.0.2.2; ! ip netns exec tuned ping -c 1 -w 2 192.0.2.1");
  await ofAgents("del");
};

const asked = async (): Promise<void> => {
  const { a } = hosts;
  await a.podman("network", "create", "-d", "weft", "vault");
  await a.podman("network", "rm", "vault"); // plugins don't hear of it
  const create = ["network", "create", "-d", "weft", "--internal", "vault"];
  expect((await a.try(...create)).stderr).toMatch(/network vault already exists and isn't internal: .*`weft network rm vault`/);
  await a.weft("network", "rm", "vault");
  await a.podman(...create);
  await a.start("safe", ["--network", "vault"]);
  expect((await a.try("exec", "safe", "ping", "-c", "1", "-w", "1", "192.0.2.2")).code).not.toBe(0);
  for (const option of [
    ["--route", "192.168.50.0/24,10.31.0.9"],
    ["--dns", "192.0.2.2"],
    ["--ipam-driver", "dhcp"],
  ]) {
    expect((await a.try("network", "create", "-d", "weft", ...option, "lab")).stderr).toContain(`${option[0]}`);
  }
  const link = ["network", "create", "-d", "weft", "-o", "macvlan_mode=bridge"];
  const { stderr } = await a.try(...link, "lab");
  const [, option] = /: add (-o \S+), or leave it out/.exec(stderr) ?? [];
  expect(option, stderr).toBe("-o weft.driver=macvlan");
  expect(await a.weft("network", "ls")).not.toContain("lab");
  await a.podman(...link, ...option!.split(" "), "lab");
};

if (edition === "debian12") it("is followed by other plugins, which change what it has made", followed);
else it("makes networks as they are asked for, or says what to do", asked);

it("gives a container with NET_ADMIN a TAP, on a network where others could have the fast path", async () => {
  const { a } = hosts;
  await a.weft("network", "create", "--subnet", "10.84.0.0/24", "tunnels");
  if (edition === "debian12") await a.write("/etc/cni/net.d/tunnels.conflist", list("tunnels", WEFT));
  else await a.podman("network", "create", "-d", "weft", "tunnels");
  await a.start("vpn", ["--network", "tunnels", "--cap-add", "NET_ADMIN"]);
  const pid = await a.podman("inspect", "--format", "{{.State.Pid}}", "vpn");
  expect(await exposureOf((argv) => a.shell(`nsenter --target ${pid} --net ${argv.join(" ")}`))).toEqual(ONE_TAP);
  expect(await a.weft("inspect", "vpn")).toMatch(/"NoFastPath": "Weft can't tell/);
});
