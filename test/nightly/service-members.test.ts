// Members of a service come and go, are killed or hang, while a client counts each request that fails.
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import type { Background, Host } from "../support/hosts.ts";
import { dual, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");

const HTTP = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("../support/traffic/http-load.py", import.meta.url))];
const PORT = 5000;

interface Counts {
  readonly answers: Readonly<Record<string, number>>;
  /** When each failed request began, in seconds since 1970, and why it failed. */
  readonly failures: readonly (readonly [number, string])[];
}

/** Starts requests from a sandbox to the service's name. */
async function load(from: Host, address: string, rate: number): Promise<{ readonly stop: () => Promise<Counts> }> {
  const client: Background = world.lab.background(from, [...HTTP, "load", address, String(PORT), String(rate)]);
  await client.until(/loading/);
  return {
    async stop() {
      await client.end();
      return JSON.parse(client.stdout.split("\n")[1]!);
    },
  };
}

async function state(member: string): Promise<string> {
  const { service } = await world.daemon.api.call("service", "Inspect", { service: "web" });
  return service!.members.find(({ sandboxName }) => sandboxName === member)?.state ?? "none";
}

const serves = (member: string): Promise<unknown> => eventually(`${member} serves`, async () => (await state(member)) === "serving");

async function start(...names: readonly string[]): Promise<void> {
  await Promise.all(
    names.map((name) => world.daemon.must("run", "-d", "--name", name, "--service", "web", "--", ...HTTP, "serve", String(PORT), name)),
  );
  await Promise.all(names.map(serves));
}

/** Creates the service with members, and a sandbox that calls it. */
async function service(members: readonly string[], ...flags: readonly string[]): Promise<{ readonly caller: Host; readonly vip: string }> {
  const { daemon } = world;
  await daemon.must("network", "create", ...dual(1), "shop");
  await daemon.must("service", "create", "--network", "shop", ...flags, "web");
  await start(...members);
  await daemon.must("sandbox", "create", "--network", "shop", "caller");
  const [document] = await daemon.json("service", "inspect", "web");
  return { caller: await daemon.enter("caller"), vip: document.Endpoint.VirtualIPs[0].Addr };
}

describe("a service under load", () => {
  it("loses no request while all of its members are replaced", async () => {
    const { daemon } = world;
    const { caller, vip } = await service(["old1", "old2", "old3"], "--health", `tcp:${PORT}`);
    const requests = await load(caller, vip, 200);
    for (const number of [1, 2, 3]) {
      await start(`new${number}`);
      await daemon.must("sandbox", "stop", `old${number}`);
      await daemon.must("sandbox", "rm", `old${number}`);
    }
    await eventually("the new members have answered", async () => {
      const { service } = await daemon.api.call("service", "Inspect", { service: "web" });
      return service!.members.length === 3 && service!.members.every(({ connections }) => Number(connections) > 10);
    });
    const { answers, failures } = await requests.stop();
    expect(failures).toEqual([]);
    expect(Object.keys(answers).sort()).toEqual(["new1", "new2", "new3", "old1", "old2", "old3"]);
    await daemon.law();
  });

  it("lets a member finish its connections, but not for ever", async () => {
    const { daemon } = world;
    const { caller, vip } = await service(["web1"], "--health", `tcp:${PORT}`, "--drain", "1500ms");
    const program = `
import socket, sys, time
s = socket.create_connection((sys.argv[1], ${PORT})); print("connected", flush=True)
for line in sys.stdin:
    s.sendall(b"GET / HTTP/1.1\\r\\n\\r\\n"); print(len(s.recv(999)), flush=True); s.close()`;
    const connect = async (): Promise<Background> => {
      const client = world.lab.background(caller, [...PYTHON, program, vip]);
      await client.until(/connected/);
      return client;
    };
    const client = await connect();
    const stopped = daemon.must("sandbox", "stop", "web1");
    await eventually("web1 drains", async () => (await state("web1")) === "draining");
    client.child.stdin!.write("\n");
    await client.until(/connected\s+[1-9]\d+/);
    await stopped;
    expect(await state("web1")).toBe("ended");

    await start("web2");
    await connect();
    const began = performance.now();
    await daemon.must("sandbox", "stop", "web2");
    expect(performance.now() - began).toBeGreaterThan(1500);
  });

  it("takes a stopped member back with another program", async () => {
    const { daemon } = world;
    await service(["web1"]);
    await daemon.must("sandbox", "stop", "web1");
    expect(await state("web1")).toBe("ended");
    const server = daemon.cli(["sandbox", "exec", "web1", "--", ...HTTP, "serve", String(PORT), "web1"]);
    await eventually("web1 serves again", async () => {
      await daemon.must("sandbox", "update", "--availability", "active", "web1");
      return (await state("web1")) === "serving";
    });
    await daemon.must("sandbox", "stop", "web1");
    expect((await server).code).not.toBe(0);
    expect(await state("web1")).toBe("ended");
  });

  it("sends nothing to a member whose program was killed, or doesn't answer", async () => {
    const { daemon } = world;
    const { caller, vip } = await service(
      ["web1", "web2", "web3"],
      "--health",
      `http:${PORT}`,
      "--health-interval",
      "250ms",
      "--health-timeout",
      "250ms",
    );
    const requests = await load(caller, vip, 200);
    const answered = (): Promise<unknown> => {
      let first: number | undefined;
      return eventually("web3 has answered often", async () => {
        const { service } = await daemon.api.call("service", "Inspect", { service: "web" });
        const connections = Number(service!.members.find(({ sandboxName }) => sandboxName === "web3")!.connections);
        first ??= connections;
        return connections > first + 150;
      });
    };
    process.kill((await daemon.sandbox("web1")).program!.pid, "SIGKILL");
    await eventually("web1 has ended", async () => (await state("web1")) === "ended");
    const killed = Date.now() / 1000;
    await answered();
    // The kernel still accepts connections to this one, so a check by tcp would succeed.
    // Requests that began just before may wait for this member, too.
    const stopped = Date.now() / 1000 - 0.5;
    const { pid } = (await daemon.sandbox("web2")).program!;
    process.kill(pid, "SIGSTOP");
    await eventually("web2 is unhealthy", async () => (await state("web2")) === "unhealthy");
    // The engine gets the change some milliseconds later.
    const noticed = Date.now() / 1000 + 0.5;
    await answered();
    const { failures } = await requests.stop();
    expect(failures.filter(([at]) => (at > killed && at < stopped) || at > noticed)).toEqual([]);
    expect(failures.length).toBeGreaterThan(0);
    // What web1 has refused, another member got.
    expect(failures.filter(([, why]) => /refused/i.test(why))).toEqual([]);
    process.kill(pid, "SIGCONT");
  });

  it("forgets closed connections when the daemon is killed, and resets open ones when the service is removed", async () => {
    const { daemon } = world;
    const { caller, vip } = await service([], "--health", `tcp:${PORT}`);
    const echo = `
import socketserver
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(99): self.request.sendall(data)
socketserver.ThreadingTCPServer(("", ${PORT}), Echo).serve_forever()`;
    await daemon.must("run", "-d", "--name", "echo", "--service", "web", "--", ...PYTHON, echo);
    await serves("echo");
    const program = `
import socket, sys, time
for _ in range(20): socket.create_connection((sys.argv[1], ${PORT})).close()
s = socket.create_connection((sys.argv[1], ${PORT})); print("connected", flush=True)
try:
    while True:
        s.sendall(b"x"); s.recv(1); print("echo", flush=True); time.sleep(0.05)
except OSError as error: print("ended by", error, flush=True)`;
    const client = world.lab.background(caller, [...PYTHON, program, vip]);
    await client.until(/connected/);
    const open = async (): Promise<number> =>
      (await daemon.api.call("service", "Inspect", { service: "web" })).service!.members.reduce((sum, one) => sum + one.open, 0);
    await expect.poll(open).toBe(1);
    await daemon.killWeft();
    await daemon.start();
    expect(await open()).toBe(1);
    // The client's kernel forgot the VIP's MAC with the carrier. It can learn that again as long as the service exists.
    const printed = client.stdout.length;
    await expect.poll(() => client.stdout.length, { timeout: 10_000 }).toBeGreaterThan(printed + "echo\n".length);
    await daemon.must("service", "rm", "web");
    await client.until(/ended by/);
  });
});
