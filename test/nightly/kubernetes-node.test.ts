// What Kubernetes does on a node, with a real containerd: pods on an encrypted overlay of two hosts, beside sandboxes and services of Weft.
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  type ContainerdHost,
  type ContainerdHosts,
  containerdHosts,
  type Pod,
  type PodOptions,
} from "../support/containers/containerd-hosts.ts";
import { eventually } from "../support/daemon.ts";
import type { Outcome } from "../support/hosts.ts";
import { programPath } from "../support/oracle/packages.ts";
import { formCluster } from "../support/weft-host.ts";

const CAPABILITIES = { portMappings: true, dns: true, bandwidth: true, "io.kubernetes.cri.pod-annotations": true };
const WEFT = { type: "weft", network: "pods", capabilities: CAPABILITIES };
const CONFLIST = { cniVersion: "1.0.0", name: "pods", plugins: [WEFT] };
const WEB: PodOptions = {
  command: ["sh", "-c", "hostname > /tmp/index.html; exec busybox httpd -f -h /tmp"],
  dns: { servers: ["127.0.0.11"] },
};
/** Weft looks once a minute for containers whose end nobody has reported. */
const REAPED_MS = 70_000;

let world: ContainerdHosts;
let [a, b]: ContainerdHost[] = [];
beforeAll(async () => {
  world = await containerdHosts(2);
  [a, b] = world.hosts;
  await Promise.all(world.hosts.map((host) => host.boot(CONFLIST)));
  await world.connect();
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await formCluster(a!.address, a!, b!);
  const subnets = ["--subnet", "10.81.0.0/20", "--ipv6", "--subnet", "fd81::/64"];
  await a!.weft("network", "create", "-d", "overlay", "--opt", "encrypted", ...subnets, "pods");
  for (const host of world.hosts) {
    await host.startContainerd();
    // The first pod has folders made that stay.
    await (await host.pod("first")).remove();
  }
}, 600_000);
afterAll(() => world?.end());

/** What pods may leave behind: sandboxes, addresses, interfaces, routes, published ports, files. */
async function traces(host: ContainerdHost): Promise<string> {
  const networks = await host.weft("network", "inspect", "pods", "--format", "{{json .Containers}}");
  const sandboxes = await host.weft("ps", "-a", "--format", "{{.Names}}");
  const files = "ls -I '*.flows*' /run/weft /var/lib/weft/sandboxes /var/lib/cni/results";
  const rest = await host.do("sh", "-c", `ip -br link | cut -d' ' -f1; ip route; ip -6 route; nft list table inet weft; ${files}`);
  return [networks, sandboxes, rest].join("\n");
}

/** Removes all pods after the work, and checks that the hosts are as they were. */
async function leavingNothing(work: () => Promise<void>): Promise<void> {
  const before = await Promise.all(world.hosts.map(traces));
  try {
    await work();
  } finally {
    for (const host of world.hosts) await host.crictl("rmp", "-a", "-f");
  }
  await expect.poll(() => Promise.all(world.hosts.map(traces)), { timeout: REAPED_MS }).toEqual(before);
}

const web = (host: ContainerdHost, name: string, options: PodOptions = {}): Promise<Pod> => host.pod(name, { ...WEB, ...options });
/** busybox's wget needs the host's libc. */
const GET = "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | busybox nc -w 5 $0 80 | busybox tail -n 1";
const reads = (pod: Pod, host: string): Promise<string> => pod.do("sh", "-c", GET, host);

/** Reads as a client outside of the host. */
const outside = async (host: ContainerdHost, url: string): Promise<string> =>
  (await host.machine.outside(["curl", "-gs", "-m", "5", url])).stdout;

it("connects pods of two hosts, sandboxes and services, by address and by name", () =>
  leavingNothing(async () => {
    const [one, two, three] = await Promise.all([web(a!, "one"), web(b!, "two"), web(b!, "three")]);
    const [ipv4, ipv6] = await two.addresses();
    expect([ipv4, ipv6]).toEqual([expect.stringMatching(/^10\.81\./), expect.stringMatching(/^fd81:/)]);
    for (const to of [ipv4!, ipv6!, "two.default"]) for (const from of [one, three]) expect(await reads(from, to)).toBe("two");
    expect(await reads(two, "one.default")).toBe("one");

    await b!.weft("sandbox", "create", "--network", "pods", "box");
    await one.do("ping", "-c", "1", "-W", "5", "box");
    expect(await b!.weft("sandbox", "exec", "box", "--", "curl", "-s", "-m", "5", "http://one.default/")).toBe("one");
    await b!.weft("rm", "box");

    await a!.weft("service", "create", "--network", "pods", "shop");
    const serve = `echo member > /run/index.html; exec ${programPath("busybox")} httpd -f -h /run`;
    await b!.weft("run", "-d", "--name", "member", "--service", "shop", "--", "sh", "-c", serve);
    await expect.poll(() => reads(one, "shop").catch(String)).toBe("member");
    await b!.weft("rm", "-f", "member");
    const pod = await web(b!, "pod", { annotations: { "weft.service": "shop" } });
    await expect.poll(() => reads(one, "shop").catch(String)).toBe("pod");
    await pod.remove();
    await a!.weft("service", "rm", "shop");

    await one.do("ping", "-c", "1", "-W", "5", "192.0.2.2");
    // Kubelet probes pods from their host.
    for (const address of [ipv4!, `[${ipv6}]`]) expect(await b!.do("curl", "-gs", "-m", "5", `http://${address}/`)).toBe("two");
  }));

it("publishes hostPorts, and refuses one that is taken", () =>
  leavingNothing(async () => {
    const first = await web(a!, "first", { ports: ["8080:80", "127.0.0.1:8081:80"] });
    // The pod's program may not listen yet.
    for (const url of ["http://192.0.2.1:8080/", "http://[2001:db8::1]:8080/"]) await expect.poll(() => outside(a!, url)).toBe("first\n");
    expect(await a!.do("curl", "-s", "-m", "5", "http://127.0.0.1:8081/")).toBe("first");
    await expect(web(a!, "second", { ports: ["8080:80"] })).rejects.toThrow(/8080.*first\.default/);
    await first.remove();
    await web(a!, "second", { ports: ["8080:80"] });
    await expect.poll(() => outside(a!, "http://192.0.2.1:8080/")).toBe("second\n");
  }));

it("limits what a pod receives if its annotations say so", () =>
  leavingNothing(async () => {
    await a!.pod("slow", { annotations: { "kubernetes.io/ingress-bandwidth": "8M" } });
    const namespace = await a!.weft("inspect", "--format", "{{.NetworkSettings.SandboxKey}}", "slow.default");
    expect(await a!.do("nsenter", `--net=${namespace}`, "nft", "list", "ruleset")).toMatch(/limit rate over 1000000 bytes\/second/);
  }));

const NAMESPACE = "/run/chained";

/** Runs a program that calls the plugins of a list as container runtimes do, for a container that is only a namespace. */
async function withChain(
  host: ContainerdHost,
  cniVersion: string,
  plugins: readonly object[],
  work: (call: Call) => Promise<void>,
): Promise<void> {
  const folder = "/etc/cni/chain";
  const variables = ["CNI_PATH=/opt/cni/bin", "BIN_PATH=/opt/cni/bin", `NETCONFPATH=${folder}`, `CONF_PATH=${folder}`];
  const ports = JSON.stringify({ portMappings: [{ hostPort: 9090, containerPort: 80, protocol: "tcp" }] });
  await host.write(`${folder}/10-chain.conflist`, JSON.stringify({ cniVersion, name: "chain", plugins }));
  await host.do("sh", "-c", `touch ${NAMESPACE}; unshare --net=${NAMESPACE} true`);
  try {
    await work((...argv) => host.try("env", ...variables, `CAP_ARGS=${ports}`, ...argv));
  } finally {
    await host.do("sh", "-c", `umount ${NAMESPACE}; rm ${NAMESPACE}`);
  }
}
type Call = (...argv: string[]) => Promise<Outcome>;

/** Serves the text at port 80 of that container while the work is done. */
async function serving(host: ContainerdHost, text: string, work: () => Promise<void>): Promise<void> {
  const serve = `mkdir -p /run/web; echo ${text} > /run/web/index.html; exec busybox httpd -f -h /run/web`;
  const server = host.machine.serve(["nsenter", `--net=${NAMESPACE}`, "sh", "-c", serve], "chained");
  await work();
  await host.machine.lab.end(server);
}

it("lets other plugins work behind it", () =>
  leavingNothing(() =>
    withChain(
      a!,
      "1.0.0",
      [
        { type: "weft", network: "pods" },
        { type: "portmap", capabilities: { portMappings: true } },
      ],
      async (call) => {
        expect(await call("cnitool", "add", "chain", NAMESPACE)).toMatchObject({ code: 0 });
        await serving(a!, "chained", () => expect.poll(() => outside(a!, "http://192.0.2.1:9090/")).toBe("chained\n"));
        for (const _ of [1, 2]) expect(await call("cnitool", "del", "chain", NAMESPACE)).toMatchObject({ code: 0, stderr: "" });
      },
    ),
  ));

it("lets kube-proxy lead pods to those of another node, by a bridge network for each", async () => {
  const options = { "com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected" };
  const plugins = (node: number) => [{ type: "weft", subnets: [`10.244.${node}.0/24`], options }];
  await a!.do("ip", "route", "add", "10.244.2.0/24", "via", b!.address);
  await a!.do("nft", "add table ip proxy; add chain ip proxy services { type nat hook prerouting priority -100; }");
  await a!.do("nft", "add rule ip proxy services ip daddr 10.96.0.10 tcp dport 80 dnat to 10.244.2.2:80");
  const read = () => a!.try("nsenter", `--net=${NAMESPACE}`, "curl", "-s", "-m", "5", "http://10.96.0.10/");
  await withChain(b!, "1.0.0", plugins(2), async (onB) => {
    expect(await onB("cnitool", "add", "chain", NAMESPACE)).toMatchObject({ code: 0 });
    await withChain(a!, "1.0.0", plugins(1), async (onA) => {
      expect(await onA("cnitool", "add", "chain", NAMESPACE)).toMatchObject({ code: 0 });
      await serving(b!, "other", () => expect.poll(read).toMatchObject({ stdout: "other\n" }));
      for (const call of [onA, onB]) expect(await call("cnitool", "del", "chain", NAMESPACE)).toMatchObject({ code: 0 });
    });
  });
  await a!.do("sh", "-c", "nft delete table ip proxy; ip route del 10.244.2.0/24");
  for (const host of world.hosts) await host.weft("network", "rm", "chain");
});

/** Debian's doesn't know version 1.1.0. */
const TUNING = { type: "tuning", mtu: 1300 };

it.each(["0.4.0", "1.0.0", "1.1.0"])("serves CRI-O's library, which checks each pod, by version %s of CNI", (version) =>
  leavingNothing(() =>
    withChain(a!, version, [{ type: "weft", network: "pods" }, ...(version === "1.1.0" ? [] : [TUNING])], async (call) => {
      const crio = (command: string) => call("ocicnitool", command, "default", "web", "0123456789ab", NAMESPACE);
      const found = { code: 0, stdout: expect.stringMatching(/10\.81\..*eth0/) };
      for (const command of ["add", "status"]) expect(await crio(command)).toMatchObject(found);
      expect(await a!.weft("ps")).toContain("web.default");
      // CRI-O publishes hostPorts by such rules, and tells no plugin of them.
      const [address] = /10\.81\.[\d.]+/.exec((await crio("status")).stdout)!;
      const chains = ["prerouting", "output"].map((hook) => `add chain ip crio ${hook} { type nat hook ${hook} priority -100; }`);
      const rules = ["prerouting", "output"].map(
        (hook) => `add rule ip crio ${hook} fib daddr type local tcp dport 9092 dnat to ${address}:80`,
      );
      await a!.do("nft", ["add table ip crio", ...chains, ...rules].join("; "));
      await serving(a!, "published", async () => {
        await expect.poll(() => outside(a!, "http://192.0.2.1:9092/")).toBe("published\n");
        expect(await a!.do("curl", "-s", "-m", "5", "http://192.0.2.1:9092/")).toBe("published");
      });
      await a!.do("nft", "delete table ip crio");
      for (const _ of [1, 2]) expect(await crio("del")).toMatchObject({ code: 0 });
    }),
  ),
);

const MANY = 50;
const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => `${prefix}${at}`);

it(`starts ${MANY} pods at once, and removes them at once`, () =>
  leavingNothing(async () => {
    const pods = await Promise.all(names("many", MANY).map((name) => a!.pod(name)));
    const addresses = await Promise.all(pods.map((pod) => pod.addresses()));
    expect(new Set(addresses.flat()).size).toBe(2 * MANY);
  }));

it("lets pods end while Weft is away, and start when it is back", () =>
  leavingNothing(async () => {
    const [stays, ends] = await Promise.all([web(a!, "stays"), web(a!, "ends", { ports: ["8080:80"] })]);
    await a!.killWeft();
    await ends.remove();
    const starting = web(a!, "starts", { ports: ["8080:80"] });
    await a!.startWeft();
    const starts = await starting;
    expect(await reads(starts, "stays.default")).toBe("stays");
    expect(await reads(stays, "starts.default")).toBe("starts");
  }));

it.each([
  { killed: ["weft"] as const },
  { killed: ["containerd"] as const },
  { killed: ["weft", "containerd"] as const },
  { killed: ["containerd", "weft"] as const },
])("leaves nothing when $killed are killed while pods start and end", ({ killed }) =>
  leavingNothing(async () => {
    const old = await Promise.all(names("old", 5).map((name) => a!.pod(name)));
    // Requests that containerd doesn't answer fail, and kubelet would repeat them.
    const starting = names("new", 5).map((name) => a!.pod(name).catch(() => null));
    const ending = old.map((pod) => pod.remove().catch(() => null));
    await Promise.race([...starting, ...ending]);
    for (const name of killed) await a!.kill(name);
    for (const name of killed) await (name === "weft" ? a!.startWeft() : a!.startContainerd());
    await Promise.all([...starting, ...ending]);
    // containerd may have to remove the remains of a snapshot first, and kubelet would repeat this too.
    const pod = await eventually("a pod starts", () => web(a!, "after").catch(() => null));
    await pod.do("ping", "-c", "1", "-W", "5", "192.0.2.2");
  }),
);

it("forgets the pods of a host that restarts, and starts them again", async () => {
  const pod = await web(b!, "pod", { ports: ["8080:80"] });
  const client = await web(a!, "client");
  expect(await reads(client, (await pod.addresses())[0]!)).toBe("pod");
  await b!.powerOff();
  await b!.boot(CONFLIST);
  await world.connect();
  await b!.startWeft();
  await b!.startContainerd();
  await b!.crictl("rmp", "-a", "-f");
  await expect.poll(() => b!.weft("ps", "-aq"), { timeout: REAPED_MS }).toBe("");
  await web(b!, "pod", { ports: ["8080:80"] });
  await expect.poll(() => reads(client, "pod.default").catch(String)).toBe("pod");
});
