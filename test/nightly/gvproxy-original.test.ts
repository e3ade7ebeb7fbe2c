// `weft gvproxy` against gvproxy itself: the same flags, requests and machine, and what both answer.
// @needs gvproxy
import { afterAll, beforeAll, expect, test } from "vitest";
import { Lab } from "../support/hosts.ts";
import { Gvproxy, type Program } from "../support/machines/gvproxy.ts";
import { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses } from "../support/machines/machines.ts";
import { gvproxy } from "../support/programs/gvproxy.ts";
import { User } from "../support/rootless.ts";

const EXPOSE = "/services/forwarder/expose";
const UNEXPOSE = "/services/forwarder/unexpose";
const ADD = "/services/dns/add";
const WEB = { local: "127.0.0.1:8080", remote: "192.168.127.2:80", protocol: "tcp" };

/** "words": the answer of gvproxy is the beginning of ours, which also says what helps. "status": gvproxy's words are those of Go's library. */
type Likeness = "all" | "words" | "status";

const REQUESTS: readonly (readonly [likeness: Likeness, path: string, message?: object | string])[] = [
  ["all", "/services/forwarder/all"],
  ["all", EXPOSE, WEB],
  ["words", EXPOSE, WEB],
  ["all", EXPOSE, { local: "127.0.0.1:5353", remote: "192.168.127.2:53", protocol: "udp" }],
  ["all", EXPOSE, { Local: ":8090", Remote: "192.168.127.2:90" }], // Go ignores the case of keys
  ["all", EXPOSE, { local: "127.0.0.1:7001", remote: "192.168.127.2:7001" }],
  ["status", EXPOSE, { local: "127.0.0.1:8000", remote: "192.168.127.2:80" }], // a program of the host has it
  ["status", EXPOSE, { local: "8081", remote: "192.168.127.2:80" }],
  ["status", EXPOSE, { local: "127.0.0.1:8081", remote: "192.168.127.2" }],
  ["words", EXPOSE, { ...WEB, protocol: "sctp" }],
  ["status", EXPOSE, "{"],
  ["all", EXPOSE],
  ["words", EXPOSE, { local: "/nowhere/sock", remote: "ssh-tunnel://core@192.168.127.2/run/podman.sock", protocol: "unix" }],
  ["words", EXPOSE, { local: "/nowhere/sock", remote: "http://192.168.127.2/", protocol: "unix" }],
  ["all", "/services/forwarder/all"],
  ["all", UNEXPOSE, { local: "127.0.0.1:7001" }],
  ["words", UNEXPOSE, { local: "127.0.0.1:7001" }],
  ["all", UNEXPOSE],
  ["all", "/services/forwarder/all"],
  ["all", "/services/dns/all"],
  ["all", ADD, { Name: "testing.", Records: [{ Name: "api", IP: "192.168.127.9" }] }],
  ["all", ADD, { name: "testing.", records: [{ regexp: "^web-[0-9]+$", ip: "192.168.127.8" }] }],
  ["all", ADD, { Name: "apps.testing.", DefaultIP: "192.168.127.7" }],
  ["status", ADD, { Name: 7 }],
  ["all", "/services/dns/all"],
  ["all", "/services/dhcp/leases"],
  ["words", "/tunnel"],
  ["status", "/tunnel?ip=192.168.127.2&port=x"],
  ["all", "/nothing"],
];

/** What a machine asks, with the answer that both must give. */
const IN_MACHINE = [
  "ping -q -c 2 -i 0.2 192.168.127.1 | grep -o ' 0% packet loss'",
  "dig +short @192.168.127.1 gateway.containers.internal host.containers.internal host.docker.internal",
  "dig +short @192.168.127.1 api.testing web-12.testing any.apps.testing",
  "dig +noall +comments @192.168.127.1 none.containers.internal | grep -c ANSWER:.0",
  "curl -s -m 10 -o /dev/null -w '%{http_code}' http://192.168.127.254:8000/",
  "curl -s http://192.168.127.1/services/forwarder/all",
  'curl -s -w "%{http_code}" -d \'{"local":"127.0.0.1:7002","remote":":7002"}\' http://192.168.127.1/services/forwarder/expose',
  "curl -s http://192.168.127.1/services/forwarder/all",
  "curl -s -w '%{http_code}' http://192.168.127.1/services/dhcp/leases",
];

interface Findings {
  readonly answers: readonly string[];
  readonly lease: Readonly<Record<string, string>>;
  readonly inMachine: readonly string[];
  readonly fromHost: readonly string[];
}

const lab = new Lab();
let user: User;
const found = {} as Record<Program, Findings>;

async function examine(program: Program): Promise<Findings> {
  const one = await Gvproxy.start(user, program);
  const answers: string[] = [];
  for (const [, path, message] of REQUESTS) {
    const { status, body } = await one.ask(path, message);
    answers.push(`${status} ${body}`);
  }
  const machine: KernelGuest = await KernelGuest.boot(lab, user.host, one.nic);
  const lease = Object.fromEntries(
    [...(await askForAddresses(lab, machine)).matchAll(/(\w+)=(\S*)/g)].map(([, key, value]) => [key, value]),
  );
  const inMachine: string[] = [];
  for (const command of IN_MACHINE) inMachine.push((await machine.run(`${command} || true`)).trim());
  await machine.run("python3 -u -m http.server 80 > /run/log 2>&1 & until grep -q Serving /run/log; do sleep 0.1; done");
  const get = ["curl", "-s", "-m", "10", "-o", "/dev/null", "-w", "%{http_code}"];
  const tunnel = `import socket
s = socket.socket(socket.AF_UNIX); s.connect("${one.path("api")}")
s.sendall(b"POST /tunnel?ip=192.168.127.2&port=80 HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n")
print(s.recv(2)); s.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n"); print(s.recv(12))`;
  const fromHost = [
    (await user.host.execute([...get, "http://127.0.0.1:8080/"])).stdout,
    (await user.host.execute(["python3", "-c", tunnel])).stdout,
  ];
  await one.end();
  return { answers, lease, inMachine, fromHost };
}

beforeAll(async () => {
  await gvproxy();
  const [host, outside] = [await lab.host("home"), await lab.host("out")];
  await lab.wire([host, "eth0", "192.0.2.1/24"], [outside, "eth0", "192.0.2.2/24"]);
  await host.ip("route add default via 192.0.2.2");
  user = await User.on(lab, host);
  await lab.background(host, ["python3", "-u", "-m", "http.server", "--bind", "127.0.0.1", "8000"]).until(/Serving HTTP/);
  found.gvproxy = await examine("gvproxy");
  found.weft = await examine("weft");
}, 240_000);
afterAll(() => lab.dispose());

test("the API answers alike", () => {
  const shown = (likeness: Likeness, answer: string, other: string): string => {
    const text = answer.replace(/("192\.168\.127\.1":)"[^"]*"/, "$1its own").trim();
    return likeness === "status" ? text.slice(0, 3) : likeness === "words" ? text.slice(0, other.trim().length) : text;
  };
  const [theirs, ours] = (["gvproxy", "weft"] as const).map((program) =>
    REQUESTS.map(([likeness, path], n) => [path, shown(likeness, found[program].answers[n]!, found.gvproxy.answers[n]!)]),
  );
  expect(ours).toEqual(theirs);
});

test("machines get the same address, router, MTU and time", () => {
  const { dns, server, host, ...theirs } = found.gvproxy.lease;
  expect(found.weft.lease).toMatchObject(theirs);
  expect(theirs).toEqual({ ip: "192.168.127.2/24", router: "192.168.127.1", mtu: "1500", lease: "3600" });
});

test("machines find and reach the same", () => {
  expect(IN_MACHINE.map((command, n) => [command, found.weft.inMachine[n]])).toEqual(
    IN_MACHINE.map((command, n) => [command, found.gvproxy.inMachine[n]]),
  );
});

test("programs of the host reach the machine alike", () => {
  expect(found.weft.fromHost).toEqual(found.gvproxy.fromHost);
  expect(found.weft.fromHost[0]).toBe("200");
});
