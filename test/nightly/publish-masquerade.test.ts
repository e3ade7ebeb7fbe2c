// The option `weft.ports.masquerade`: who appears as the gateway, and that rules still see the real client.
// docker-masquerade.test.ts compares it with Docker's bridge.
import { expect, it } from "vitest";
import type { Host } from "../support/hosts.ts";
import { ask, askBriefly, dual, echo, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");

const GATEWAY = ["10.80.1.1", "fd00:80:1::1"];
const FRIEND = ["10.80.2.2", "fd00:80:2::2"];
const PORTS = ["-p", "8080:80", "-p", "8080:80/udp"];

async function sandbox(name: string, network: string, ...options: string[]): Promise<Host> {
  await world.daemon.must("sandbox", "create", "--network", network, ...options, name);
  return await world.daemon.enter(name);
}

/** Creates the server's network with this value of the option, and returns a client on another network. */
async function networks(value: string): Promise<Host> {
  await world.daemon.must("network", "create", "--ipv6", ...dual(1), "-o", `weft.ports.masquerade=${value}`, "servers");
  await world.daemon.must("network", "create", "--ipv6", ...dual(2), "clients");
  return await sandbox("friend", "clients");
}

async function serve(...options: string[]): Promise<void> {
  const server = await sandbox("server", "servers", ...options);
  await echo(world.lab, server, 80);
  await echo(world.lab, server, 80, "udp");
}

/** The client's address as the server sees it, in both families. */
const seen = (client: Host, asking = askBriefly): Promise<string[]> =>
  Promise.all([HOST4, HOST6].map((host) => asking(client, host, 8080)));

it.each([
  ["true", GATEWAY],
  ["false", FRIEND],
])("with %s, a client on another network appears as %j, and other machines as themselves", async (value, expected) => {
  const friend = await networks(value);
  await serve(...PORTS);
  expect(await seen(friend, ask)).toEqual(expected);
  expect(await ask(friend, HOST4, 8080, "udp")).toBe(expected[0]);
  expect(await ask(friend, HOST6, 8080, "udp")).toBe(expected[1]);
  expect(await seen(world.outside, ask)).toEqual([OUTSIDE4, OUTSIDE6]);
  expect(await askBriefly(friend, "10.80.1.2", 80), "its own address stays closed").toBe("");
});

it("applies to the ports of a service", async () => {
  const friend = await networks("true");
  await world.daemon.must("service", "create", "--network", "servers", "-p", "8080:80", "web");
  await serve("--service", "web");
  await expect.poll(() => seen(friend), { timeout: 20_000 }).toEqual(GATEWAY);
});

it("lets the server's allowlist judge the real client", async () => {
  const friend = await networks("true");
  const stranger = await sandbox("stranger", "clients");
  await serve(...PORTS, "--ingress", FRIEND.join(","));
  expect(await seen(friend, ask)).toEqual(FRIEND);
  expect(await seen(stranger)).toEqual(["", ""]);
});

it("lets the client's allowlist judge it", async () => {
  await networks("true");
  await serve(...PORTS);
  const allowed = await sandbox("allowed", "clients", "--egress", `${HOST4}:8080`);
  const limited = await sandbox("limited", "clients", "--egress", `${HOST4}:8081`);
  expect(await seen(allowed)).toEqual([GATEWAY[0], ""]);
  expect(await seen(limited)).toEqual(["", ""]);
});

const ECHOING = `
import socket
listener = socket.create_server(("", 80)); print("serving", flush=True)
client = listener.accept()[0]
while data := client.recv(99): client.sendall(data)`;

/** Its first thousand round trips put the connection on the fast path. */
const CHATTING = `
import socket, sys, time
server = socket.create_connection((sys.argv[1], 8080), 5)
def chat(): server.sendall(b"x"); assert server.recv(1)
for _ in range(1000): chat()
print("established", flush=True)
try:
    while True: chat(); time.sleep(0.02)
except (OSError, AssertionError): print("ended", flush=True)`;

it("ends a masqueraded connection when a policy begins to restrict the server", async () => {
  const { lab, daemon } = world;
  const friend = await networks("true");
  await sandbox("neighbour", "servers");
  await lab.background(await sandbox("server", "servers", ...PORTS), [...PYTHON, ECHOING]).until(/serving/);
  const client = lab.background(friend, [...PYTHON, CHATTING, HOST4]);
  await client.until(/established/);
  expect(client.stdout).not.toContain("ended");
  await daemon.must("policy", "allow", "-y", "--network", "servers", "--from", "neighbour", "--to", "server:80");
  await client.until(/ended/);
});
