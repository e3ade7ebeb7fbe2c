// A portable host at its limits of connections: one direction leaves room for the other and for health checks, and each refusal warns.
// @needs tcp
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { Duplex } from "node:stream";
import { expect, it, onTestFinished } from "vitest";
import { budgetOf } from "../../src/portable/relay/flows.ts";
import { host, warningsOf } from "../support/portable/hosts.ts";
import { RESOLVERS } from "../support/portable/tcp-guests.ts";

const LOCALHOST = "127.0.0.1";
const GATEWAY = "10.74.0.1";
/** 4,096, unless the process may open few files. */
const FLOWS = budgetOf(1 / 4).most;
const FLOWS_OF_ONE = Math.floor(FLOWS / 4);
const PUBLISH = [{ hostAddress: LOCALHOST, portFirst: 80 }];

const echo = (socket: Duplex): void => void socket.on("error", () => {}).pipe(socket);

/** Reports whether the server answers, and leaves the connection open. */
function answers(socket: Duplex): Promise<boolean> {
  onTestFinished(() => void socket.destroy());
  return new Promise((resolve) => {
    socket.on("error", () => resolve(false));
    socket.on("end", () => resolve(false));
    socket.on("data", () => resolve(true));
    socket.write("?");
  });
}

/** Opens the connections in groups that fit into a listener's backlog. */
async function fill(count: number, open: () => Duplex): Promise<void> {
  for (let left = count; left > 0; left -= 64) {
    expect(await Promise.all(Array.from({ length: Math.min(left, 64) }, () => answers(open())))).not.toContain(false);
  }
}

it.each([
  ["outgoing", "incoming"],
  ["incoming", "outgoing"],
] as const)("with all %s connections in use, warns, and still serves %s ones and health checks", async (full, other) => {
  const api = await host();
  const server = createServer(echo).listen(0, LOCALHOST);
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await api.network.create({ name: "lab", ipam: [{ subnet: "10.74.0.0/24" }] });
  const start = async (name: string) => {
    const program = await api.createProgram({ name, network: "lab", publish: PUBLISH, egress: [`${GATEWAY}:${port}`] });
    program.listen(80, echo);
    const { hostPort } = (await api.sandbox.inspect({ sandbox: name })).sandbox!.ports[0]!;
    return { outgoing: () => program.connect(port, GATEWAY), incoming: () => connect(hostPort, LOCALHOST) };
  };
  for (let left = FLOWS; left > 0; left -= FLOWS_OF_ONE) await fill(Math.min(left, FLOWS_OF_ONE), (await start(`busy${left}`))[full]);

  const last = await start("last");
  expect(await answers(last[other]())).toBe(true);
  await api.service.create({ name: "web", networks: [{ network: "lab" }], health: { protocol: "tcp", port: 80, intervalMs: 100 } });
  (await api.createProgram({ network: "lab", service: "web" })).listen(80, echo);
  await expect.poll(async () => (await api.service.inspect({ service: "web" })).service!.members[0]?.state).toBe("serving");
  expect(await warningsOf(api)).toEqual([]);

  expect(await answers(last[full]())).toBe(false);
  expect(await warningsOf(api)).toEqual([expect.stringContaining(`sandbox last were refused, because this process may have ${FLOWS}`)]);
});

it("warns when a program has too many connections to accept another", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const server = await api.createProgram({ name: "server", network: "lab" });
  server.listen(80, echo);
  const busy = await api.createProgram({ network: "lab" });
  await fill(4096, () => busy.connect(80, server.addresses[0]!));
  expect(await warningsOf(api)).toEqual([]);

  const late = await api.createProgram({ network: "lab" });
  expect(await answers(late.connect(80, server.addresses[0]!))).toBe(false);
  expect(await warningsOf(api)).toEqual([expect.stringMatching(/^portable-socket-limit: .*sandbox server .* 4096 /)]);
});

it("warns when a sandbox has too many connections for DNS", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const program = await api.createProgram({ name: "asker", network: "lab" });
  const open = () =>
    once(
      program.connect(53, RESOLVERS[4]).on("error", () => {}),
      "connect",
    );
  await Promise.all(Array.from({ length: 128 }, open));
  await expect(open()).rejects.toMatchObject({ code: "ECONNREFUSED" });
  expect(await warningsOf(api)).toEqual([expect.stringMatching(/^portable-socket-limit: .*sandbox asker .* DNS: 128 /)]);
});
