// The kernels that most users have, in virtual machines with the NICs of common hypervisors. The other host is a namespace.
// @needs kernel kernel:jammy kernel:noble kernel:trixie
// @reads docs/install.md docs/troubleshooting.md
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type GuestHost, guestHost } from "../support/machines/guest-host.ts";
import { VIRTIO } from "../support/machines/kernel-guest.ts";
import { stockKernel } from "../support/machines/stock-kernels.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";
import { meanFrameBytes, STREAM } from "../support/traffic/traffic.ts";
import { formCluster } from "../support/weft-host.ts";

const MACHINES = [
  { system: "Ubuntu 22.04", suite: "jammy", version: "5.15", nic: VIRTIO },
  { system: "Ubuntu 24.04", suite: "noble", version: "6.8", nic: VIRTIO },
  { system: "Debian 13", suite: "trixie", version: "6.12", nic: VIRTIO },
  { system: "Debian 13", suite: "trixie", version: "6.12", nic: "e1000e" },
  { system: "Debian 13", suite: "trixie", version: "6.12", nic: "vmxnet3" },
] as const;

const BYTES = "8000000";
const UPLOADS = "5001";
const DOWNLOADS = "5002";
const GUEST_STREAM = `python3 -I -S ${STREAM[1]}`;
const SLOW = { timeout: SLOW_MS };

/** The names that the kernel must show for the programs in native/bpf. It keeps 15 characters. */
function programNames(): string[] {
  const folder = join(ROOT, "native/bpf");
  const sources = readdirSync(folder).map((file) => readFileSync(join(folder, file), "utf8"));
  const sections = [...sources.join("").matchAll(/SECTION\("([^"]+)"\)/g)].map((match) => match[1]!);
  return sections.filter((name) => name !== "maps").map((name) => `weft_${name.split("/").at(-1)}`.slice(0, 15));
}

describe.each(MACHINES)("$suite with $nic", ({ system, suite, version, nic }) => {
  const lab = new Lab();
  let guest: GuestHost;
  let other: Daemon;
  /** A sandbox on each host, on both overlays. In the guest, that is the prefix for its programs. */
  let near: string;
  let far: Host;
  /** A client of the routing mesh, behind the other host. */
  let outside: Host;

  async function serve(host: Host): Promise<void> {
    await lab.background(host, [...STREAM, "serve", "6", UPLOADS]).until(/listening/);
    await lab.background(host, [...STREAM, "offer", "6", DOWNLOADS, BYTES]).until(/listening/);
  }

  beforeAll(async () => {
    guest = await guestHost(lab, await stockKernel(suite), nic);
    // The daemon loads the programs that observe containers when it finds systemd and Docker's socket.
    await guest.run("mount -t cgroup2 none /sys/fs/cgroup; mkdir -p /sys/fs/cgroup/system.slice /run/systemd/system; : >/run/docker.sock");
    await guest.run("echo 1 >/proc/sys/net/core/bpf_jit_kallsyms");
    const started = guest.startWeft();
    other = await Daemon.start(lab, guest.host, { nodeName: "other" });
    outside = await lab.host("out");
    await lab.wire([guest.host, "out0", "10.96.0.1/24"], [outside, "eth0", "10.96.0.2/24"], 1500);
    await started;
    await formCluster("10.97.0.1", other, guest);
    const plain = ["-d", "overlay", "--opt", "encrypted=false", "--ipv6"];
    await other.must("network", "create", ...plain, "--subnet", "10.84.0.0/24", "--subnet", "fd84::/64", "plain");
    await other.must("network", "create", ...plain, "--ingress", "ingress");
    await other.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.85.0.0/24", "secret");
    await other.must("service", "create", "--network", "plain", "-p", `6001:${UPLOADS}`, "-p", `6002:${DOWNLOADS}`, "far-files");
    await other.must("service", "create", "--network", "plain", "-p", `7001:${UPLOADS}`, "-p", `7002:${DOWNLOADS}`, "near-files");
    const flags = (n: number): string => `--network plain,ip=10.84.0.${n},ip6=fd84::${n} --network secret,ip=10.85.0.${n}`;
    await other.must("sandbox", "create", ...flags(11).split(" "), "--service", "far-files", "far");
    far = await other.enter("far");
    await serve(far);
    await eventually("the guest knows the services", async () => (await guest.weft("service", "ls")).includes("near-files"), SLOW_MS);
    near = await guest.sandbox("near", `${flags(12)} --service near-files`);
    await guest.run(`${near} ${GUEST_STREAM} serve 6 ${UPLOADS} >/run/uploads 2>&1 &`);
    await guest.run(`${near} ${GUEST_STREAM} offer 6 ${DOWNLOADS} ${BYTES} >/run/downloads 2>&1 &`);
    await guest.run("until grep -qs listening /run/uploads && grep -qs listening /run/downloads; do sleep 1; done");
    for (const address of ["10.84.0.12", "fd84::12", "10.85.0.12"])
      await eventually(`${address} answers`, () => far.reaches(address, [], 1), SLOW_MS);
  }, 2 * SLOW_MS);
  afterAll(() => lab.dispose());

  const upload = (from: Host, address: string, port: string): Promise<string> =>
    from.must([...STREAM, "send", address, port, BYTES], { timeoutMs: SLOW_MS });
  const download = (from: Host, address: string, port: string): Promise<string> =>
    from.must([...STREAM, "fetch", address, port, BYTES], { timeoutMs: SLOW_MS });

  /** How many packets the guest's kernel and its engine forward during this. */
  async function forwarded(during: () => Promise<unknown>): Promise<{ kernel: number; engine: number }> {
    const before = await guest.weft("stats");
    await during();
    const after = await guest.weft("stats");
    // Zeros aren't shown.
    const count = (text: string, name: string): number => Number(new RegExp(`^\\s*${name} +(\\d+)`, "m").exec(text)?.[1] ?? 0);
    return {
      kernel: count(after, "kernel-forwarded") - count(before, "kernel-forwarded"),
      engine: count(after, "tx") - count(before, "tx"),
    };
  }

  /** The engine always gets the first packets. If it had the data, and the kernel only the acknowledgements, it would forward more. */
  async function expectFastPath(during: () => Promise<unknown>): Promise<void> {
    const { kernel, engine } = await forwarded(during);
    expect(engine).toBeGreaterThan(0);
    expect(kernel).toBeGreaterThan(engine);
  }

  test("is the kernel that the manual names", SLOW, async () => {
    expect(await guest.run("uname -r")).toMatch(new RegExp(`^${version}\\.`));
    expect(await guest.run("ethtool -i eth0")).toContain(`driver: ${nic === VIRTIO ? "virtio_net" : nic}`);
    expect(readFileSync(join(ROOT, "docs/install.md"), "utf8")).toContain(`${system}'s ${version}`);
  });

  test("loads all BPF programs", SLOW, async () => {
    await guest.weft("observe", "on");
    const symbols = await guest.run("grep -F bpf_prog_ /proc/kallsyms");
    expect(new Set(symbols.match(/weft_\w+/g))).toEqual(new Set(programNames()));
    expect(await guest.weft("info")).toMatch(/^known flows +in the kernel$/m);
    await guest.weft("observe", "off");
  });

  test.each(["10.84.0.12", "fd84::12"])("the fast path carries files to and from %s on a plain overlay", SLOW, async (address) => {
    await expectFastPath(() => upload(far, address, UPLOADS));
    await expectFastPath(() => download(far, address, DOWNLOADS));
  });

  test("the engine carries files in both directions on an encrypted overlay", SLOW, async () => {
    expect((await forwarded(() => upload(far, "10.85.0.12", UPLOADS))).kernel).toBe(0);
    expect((await forwarded(() => download(far, "10.85.0.12", DOWNLOADS))).kernel).toBe(0);
  });

  test("the fast path carries the routing mesh to and from a member in the guest", SLOW, async () => {
    await expectFastPath(() => upload(outside, "10.96.0.1", "7001"));
    await expectFastPath(() => download(outside, "10.96.0.1", "7002"));
  });

  test("the fast path carries the routing mesh through the guest, to and from a member on the other host", SLOW, async () => {
    await expectFastPath(() => upload(guest.host, "10.97.0.2", "6001"));
    await expectFastPath(() => download(guest.host, "10.97.0.2", "6002"));
  });

  if (nic === "vmxnet3")
    test("the manual's remedy for VMware keeps the fast path", SLOW, async () => {
      const [command] = /ethtool -K ens192 [^`]+/.exec(readFileSync(join(ROOT, "docs/troubleshooting.md"), "utf8"))!;
      await guest.run(command.replace("ens192", "eth0"));
      expect(await guest.run("ethtool -k eth0")).toContain("tx-checksumming: off");
      await expectFastPath(() => download(far, "10.84.0.12", DOWNLOADS));
    });

  if (nic !== VIRTIO) return;

  // These kernels can't remove the mark of a tunnel from merged segments. This NIC takes whole frames, but none with that mark.
  test("the engine carries a download from the other host to a client on the LAN, so that it leaves unmarked", SLOW, async () => {
    const client = await lab.host("lan");
    await guest.host.ip(`link add link up0 name lan0 netns ${client.path} type macvlan mode bridge`);
    await client.ip("address add 10.97.0.3/24 dev lan0\nlink set lan0 up\nroute add 10.84.0.0/24 via 10.97.0.2");
    await guest.weft("network", "expose", "--from", "10.97.0.3", "plain");
    expect(await meanFrameBytes(client, "lan0", () => download(client, "10.84.0.11", DOWNLOADS))).toBeGreaterThan(1600);
  });

  test("the fast path carries downloads that end on the host, or in a sandbox of a routed network", SLOW, async () => {
    await other.must("network", "create", "-d", "routed", "--encapsulate", "always", "--subnet", "10.244.0.0/16", "pods");
    await other.must("sandbox", "create", "--network", "pods", "far-pod");
    await serve(await other.enter("far-pod"));
    const address: string = (await other.json("sandbox", "inspect", "far-pod"))[0].NetworkSettings.Networks.pods.IPAddress;
    await eventually("the guest knows the network", async () => (await guest.weft("network", "ls")).includes("pods"), SLOW_MS);
    const pod = await guest.sandbox("near-pod", "--network pods");
    await guest.run(`until ${pod} ping -q -c 1 -w 2 ${address}; do sleep 1; done`);
    await expectFastPath(() => guest.run(`${pod} ${GUEST_STREAM} fetch ${address} ${DOWNLOADS} ${BYTES}`));
    for (const server of [address, "fd84::11"])
      await expectFastPath(() => guest.run(`${GUEST_STREAM} fetch ${server} ${DOWNLOADS} ${BYTES}`));
  });
});
