// `weft gvproxy`, as podman machine starts it for a user without root: the machine's address and names, its ways out and in, and the end.
//
//   outside (192.0.2.2) ── the user's host (192.0.2.1) ── weft gvproxy ── machine (192.168.127.2)
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { Gvproxy } from "../support/machines/gvproxy.ts";
import { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses } from "../support/machines/machines.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
let outside: Host;
let user: User;
let gvproxy: Gvproxy;
let machine: KernelGuest;

const gvproxyPath = (name: string): string => join(user.home, "run", name);

/** Answers HTTP at a Unix socket. */
const SOCKET_SERVER = `
import socket
server = socket.socket(socket.AF_UNIX); server.bind("/run/podman.sock"); server.listen()
client = server.accept()[0]; client.recv(4096)
client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\nfrom the machine")
`;

const serve = async (host: Host, address: string, port: number): Promise<void> => {
  await lab.background(host, ["python3", "-u", "-m", "http.server", "--bind", address, String(port)]).until(/Serving HTTP/);
};

beforeAll(async () => {
  const host = await lab.host("home");
  outside = await lab.host("out");
  await lab.wire([host, "eth0", "192.0.2.1/24", "2001:db8::1/64"], [outside, "eth0", "192.0.2.2/24", "2001:db8::2/64"]);
  await host.ip("route add default via 192.0.2.2\nroute add default via 2001:db8::2");
  user = await User.on(lab, host);
  const key = join(user.home, "run", "key");
  await user.must("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key);
  const forward = { sock: gvproxyPath("podman"), dest: "/run/podman.sock", user: "root", identity: key };
  gvproxy = await Gvproxy.start(user, "weft", ...Object.entries(forward).flatMap(([name, value]) => [`-forward-${name}`, value]));
  machine = await KernelGuest.boot(lab, user.host, gvproxy.nic);
  await Promise.all([serve(host, "127.0.0.1", 8000), serve(outside, "::", 8000)]);
}, 120_000);
afterAll(() => lab.dispose());

test("a machine has the address that podman expects", async () => {
  expect(await askForAddresses(lab, machine)).toMatch(/^LEASE ip=192\.168\.127\.2\/24 router=192\.168\.127\.1 .* mtu=1500 lease=3600/);
  expect(await machine.run("ping -c 2 -i 0.2 192.168.127.1")).toContain(" 0% packet loss");
});

test("it finds the host by name, also at the gateway, and reaches it and the outside", async () => {
  for (const server of ["192.168.127.1", "169.254.53.53"]) {
    const answers = await machine.run(`dig +short @${server} host.containers.internal gateway.docker.internal`);
    expect(answers.trim()).toBe("192.168.127.254\n192.168.127.1");
  }
  for (const address of ["192.168.127.254", "192.0.2.2"]) {
    expect(await machine.run(`curl -s -m 10 -o /dev/null -w '%{http_code}' http://${address}:8000/`)).toContain("200");
  }
});

test("it has IPv6 where the host has it", async () => {
  const [folder] = readdirSync(join(user.home, "run")).filter((name) => name.startsWith("weft-gvproxy-"));
  const socket = join(user.home, "run", folder!, "weft.sock");
  const [, ipv6] = JSON.parse(
    await user.weft("--socket", socket, "vm", "show", "--format", "{{json (index .Cards 0).Addresses}}", "guest"),
  );
  // The route is advertised.
  await machine.run(`ip address add ${ipv6}/128 dev eth0 nodad; until ip -6 route show default | grep -q via; do sleep 0.1; done`);
  expect(await machine.run("curl -s -m 10 -o /dev/null -w '%{http_code}' 'http://[2001:db8::2]:8000/'")).toContain("200");
});

test("its ports are reached at the host's, at once", async () => {
  await machine.run("python3 -m http.server 80 > /dev/null &");
  await gvproxy.ask("/services/forwarder/expose", { local: "127.0.0.1:8080", remote: "192.168.127.2:80" });
  const fetched = async (): Promise<string> =>
    (await user.host.execute(["curl", "-s", "-m", "5", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1:8080/"])).stdout;
  await eventually("the machine's server answers", async () => (await fetched()) === "200");
  expect((await user.host.must(["ss", "-Hltn"])).match(/127\.0\.0\.1:\d+/g)).toEqual(
    expect.arrayContaining(["127.0.0.1:2222", "127.0.0.1:8080"]),
  );
  // podman in the machine asks for ports itself, and means its own.
  const ask = `curl -s -d '{"local":":8081","remote":":80"}' http://gateway.containers.internal/services/forwarder/expose --resolve gateway.containers.internal:80:192.168.127.1`;
  await machine.run(ask);
  expect((await outside.must(["curl", "-s", "-m", "5", "-o", "/dev/null", "-w", "%{http_code}", "http://192.0.2.1:8081/"])).trim()).toBe(
    "200",
  );
});

test("its sockets are reached at the host's, as soon as it has an SSH server", async () => {
  const asked = user.background("curl", "-s", "--unix-socket", gvproxyPath("podman"), "http://podman/");
  const sshd = `/usr/bin/python3 -W ignore ${ROOT}/test/support/remote/sshd.py 0.0.0.0 22 ${user.home}/run/key.pub`;
  await machine.run(`python3 -c '${SOCKET_SERVER}' > /run/podman.log 2>&1 & ${sshd} > /run/sshd.log 2>&1 &`);
  expect(await asked.ended).toBe(0);
  expect(asked.stdout).toBe("from the machine");
});

test("it ends with its process, and leaves nothing", async () => {
  expect(readFileSync(gvproxy.path("pid"), "utf8")).toMatch(/^\d+$/);
  await gvproxy.end();
  expect(["api", "qemu", "pid"].filter((name) => existsSync(gvproxy.path(name as "api")))).toEqual([]);
  await eventually("its folder is gone", () => readdirSync(join(user.home, "run")).every((name) => name.startsWith("key")));
  expect(await user.host.must(["ss", "-Hltn"])).not.toContain(":2222");
});
