// Containers of a real dockerd on networks of Weft, on two hosts, with sandboxes beside them.
import { createServer, request, type Server } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { formCluster } from "../support/weft-host.ts";

let world: DockerHosts;
let [a, b]: DockerHost[] = [];
beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts;
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await formCluster(a!.address, a!, b!);
  await a!.weft("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.81.0.0/24", "shop");
  await Promise.all(world.hosts.map((host) => host.startDocker()));
}, 120_000);
afterAll(() => world?.end());

const OPTIONS = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];
const reaches = async (host: DockerHost, from: string, to: string): Promise<void> => {
  const { code, stdout, stderr } = await host.try("exec", from, "ping", "-c", "1", "-W", "5", to);
  expect(code, `${from} pings ${to}: ${stdout}${stderr}`).toBe(0);
};

it("joins a network of Weft on both hosts, with addresses of their own", async () => {
  const wrong = await a!.try("network", "create", "-d", "weft", "-o", "weft.network=shop", "shop");
  expect(wrong.stderr).toMatch(
    /Weft network shop has 10\.81\.0\.0\/24, but Docker chose .*: run `docker network create -d weft --ipam-driver/,
  );
  for (const host of world.hosts) await host.docker("network", "create", "-d", "weft", ...OPTIONS, "shop");
  await a!.docker("start", "one", "--network", "shop");
  await b!.docker("start", "two", "--network", "shop", "--network-alias", "deux");
  const address = (host: DockerHost, name: string) =>
    host.docker("container-inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name);
  const [first, second] = [await address(a!, "one"), await address(b!, "two")];
  expect(first).not.toBe(second);
  await reaches(a!, "one", second);
  await reaches(b!, "two", first);
});

it("keeps a container's address over a restart, and when another way to its network is refused", async () => {
  const address = () => a!.docker("container-inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "one");
  const before = await address();
  await a!.docker("restart", "one");
  expect(await address()).toBe(before);
  await a!.docker("network", "create", "-d", "weft", ...OPTIONS, "--subnet", "10.81.0.0/24", "again");
  const { code, stderr } = await a!.try("network", "connect", "again", "one");
  expect([code === 0, stderr]).toEqual([false, expect.stringMatching(/is already on Weft network shop, through another docker network/)]);
  expect(await a!.weft("network", "inspect", "--format", "{{range .Containers}}{{.IPv4Address}}{{end}}", "shop")).toBe(`${before}/24`);
  await a!.docker("network", "rm", "again");
});

it("gives containers and sandboxes each other's names on all hosts", async () => {
  await a!.weft("sandbox", "create", "--network", "shop", "box");
  await eventually("the containers have their names", async () => (await a!.weft("sandbox", "ls")).includes(" one"));
  expect(await a!.weft("sandbox", "ls")).toMatch(/ one +shop .* In docker/);
  for (const name of ["one", "two", "deux"]) await a!.weft("sandbox", "exec", "box", "--", "ping", "-c", "1", "-w", "5", name);
  await b!.docker("start", "three", "--network", "shop", "--dns", "127.0.0.12");
  for (const name of ["box", "one", "two"]) await reaches(b!, "three", name);
});

it("shows containers and their packets like those of sandboxes, and names Docker's commands", async () => {
  const inspected = JSON.parse(await a!.weft("inspect", "one"))[0];
  expect(inspected).toMatchObject({ Name: "one", Engine: "docker", State: { Status: "running", Running: true } });
  expect(await a!.weft("ps", "--filter", "status=running", "--format", "{{.Name}} {{.Engine}}")).toBe("one docker");
  const captured = a!.machine.do(["sh", "-c", `${join(ROOT, "bin/weft")} capture --duration 2s one | tshark -r - -Y icmp`]);
  await a!.weft("exec", "box", "--", "ping", "-c", "15", "-i", "0.2", "one");
  expect((await captured).stdout).toMatch(/Echo \(ping\) request.*\n.*Echo \(ping\) reply/);
  expect(await a!.weft("trace", "box", "one")).toMatch(/one\/eth0/);
  expect(await a!.weft("stats")).toMatch(/one\/eth0/);
  for (const [argv, remedy] of [
    [["rm", "-f", "one"], "`docker rm -f one`"],
    [["stop", "one"], "`docker stop one`"],
    [["network", "disconnect", "shop", "one"], "`docker network disconnect NETWORK one`"],
  ] as const) {
    await expect(a!.weft(...argv)).rejects.toThrow(remedy);
  }
});

it("makes a container a member of the service that its label names", async () => {
  await a!.weft("service", "create", "--network", "shop", "web");
  await b!.docker("start", "web-1", "--network", "shop", "--label", "weft.service=web");
  await b!.docker("exec", "web-1", "sh", "-c", "echo hello > /tmp/index.html");
  await b!.docker("serve", "web-1", "httpd", "-f", "-h", "/tmp");
  const fetched = () => a!.weft("exec", "box", "--", "curl", "-s", "-m", "5", "http://web/index.html").catch(() => "");
  await eventually("the service answers", async () => (await fetched()) === "hello");
  // Docker sends a signal, which the container's program ignores, and waits.
  const stopped = b!.docker("stop", "-t", "5", "web-1");
  const states = () => a!.weft("service", "ps", "--format", "{{.State}}", "web");
  await eventually("it gets no new connections", async () => /drain/i.test(await states()));
  await stopped;
  await eventually("the member is gone", async () => (await a!.weft("service", "ps", "-q", "web")) === "");
  await a!.weft("service", "rm", "web");
});

it("lets Docker publish ports and give containers their way out", async () => {
  await a!.docker("start", "web", "--network", "shop", "-p", "8080:80");
  // `docker run -p 127.0.0.1:8081:80`, as the error about host_binding_ipv4 suggests it.
  await a!.docker("start", "own", "--network", "shop", "-p", "127.0.0.1:8081:80");
  await a!.docker("exec", "web", "sh", "-c", "echo hello > /tmp/index.html");
  await a!.docker("serve", "web", "httpd", "-f", "-h", "/tmp");
  const get = ["curl", "-s", "-m", "5", "http://192.0.2.1:8080/index.html"];
  await eventually("the port answers", async () => (await a!.machine.outside(get)).stdout === "hello\n");
  await reaches(a!, "web", "192.0.2.2");
  expect(await a!.command("port", "own")).toContain("127.0.0.1:8081");
  await a!.docker("remove", "own");
});

it("goes on when Weft is killed, and removes containers that end meanwhile", async () => {
  const two = await b!.docker("container-inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "two");
  await a!.killWeft();
  await a!.startWeft();
  // The first packets may meet keys that the other host doesn't have yet.
  await eventually(
    "the container reaches the other one again",
    async () => (await a!.try("exec", "one", "ping", "-c", "1", "-W", "1", two)).code === 0,
  );
  await a!.docker("start", "later", "--network", "shop");
  await reaches(a!, "later", "one");
  await a!.killWeft();
  const removing = a!.docker("remove", "later");
  await a!.startWeft();
  await removing;
  await eventually("the sandbox is gone", async () => !(await a!.weft("sandbox", "ls")).includes(" later"));
  await b!.docker("remove", "three");
  expect(await b!.weft("sandbox", "ls")).not.toContain("three");
});

it("makes networks of its own, and leaves nothing of them", async () => {
  await b!.docker(
    "network",
    "create",
    "-d",
    "weft",
    "-o",
    "weft.driver=bridge",
    "--ipv6",
    "--subnet",
    "10.82.0.0/24",
    "--subnet",
    "fd82::/64",
    "own",
  );
  await b!.docker("start", "four", "--network", "own", "--ip", "10.82.0.44");
  await b!.docker("start", "five", "--network", "own");
  await reaches(b!, "five", "10.82.0.44");
  const six = await b!.docker("container-inspect", "--format", "{{range .NetworkSettings.Networks}}{{.GlobalIPv6Address}}{{end}}", "four");
  expect(six).toMatch(/^fd82::/);
  const { code, stderr } = await b!.try("exec", "five", "ping", "-6", "-c", "1", "-W", "5", six);
  expect(code, stderr).toBe(0);
  await b!.docker("remove", "four", "five");
  await b!.docker("network", "rm", "own");
  expect(await b!.weft("network", "ls", "--format", "{{.Name}}")).not.toContain("docker-");
  expect((await b!.machine.do(["ip", "-br", "link"])).stdout).not.toMatch(/^wf(?!cable|trunk)/m);
});

/** Weft's plugin under another name, by a relay. `isLost`: reports whether an answer is to be lost, by the method. */
async function relayed(host: DockerHost, name: string, isLost: (method: string) => boolean): Promise<Server> {
  const path = join(host.disk, `${name}.sock`);
  const socketPath = `/proc/${host.machine.init}/root/run/docker/plugins/weft.sock`;
  const relay = createServer(async (asked, answer) => {
    const body = await buffer(asked);
    const passed = request({ socketPath, path: asked.url, method: "POST", agent: false }, async (response) => {
      const text = await buffer(response);
      if (!isLost(asked.url!)) answer.writeHead(response.statusCode!, { "Content-Type": response.headers["content-type"] }).end(text);
    });
    passed.end(body);
  });
  await new Promise<void>((done) => relay.listen(path, done));
  await host.machine.do(["sh", "-c", `mkdir -p /etc/docker/plugins; echo unix://${path} > /etc/docker/plugins/${name}.spec`]);
  return relay;
}

/** Weft asks Docker once a minute for what became of an address, and lets new ones be. */
const COMPARED_MS = 150_000;

it("gives back an address whose answer Docker didn't live to store, and keeps those that Docker has without Weft's driver", {
  timeout: 400_000,
}, async () => {
  let isDying = false;
  const relay = await relayed(a!, "frail", (method) => {
    if (!isDying || method !== "/IpamDriver.RequestAddress") return false;
    a!.killDocker();
    return true;
  });
  const takes = (host: DockerHost, address: string): Promise<boolean> =>
    host.weft("sandbox", "create", "--network", `shop,ip=${address}`, "taker").then(
      async () => {
        await host.weft("rm", "taker");
        return true;
      },
      (error: Error) => {
        expect(error.message).toMatch(/already in use/);
        return false;
      },
    );
  try {
    const ipam = ["--ipam-driver", "frail", "--ipam-opt", "weft.network=shop", "--subnet", "10.81.0.0/24"];
    const reserved = ["--aux-address", "printer=10.81.0.200"];
    await a!.docker("network", "create", "-d", "frail", "-o", "weft.network=shop", ...ipam, ...reserved, "frail");
    // A container that no driver of Weft knows.
    a!.killDocker();
    await a!.startDocker("--live-restore");
    await a!.docker("network", "create", "-d", "macvlan", "--internal", "-o", "parent=uplink", ...ipam, "other");
    await a!.docker("start", "other", "--network", "other", "--ip", "10.81.0.203");
    isDying = true;
    expect((await a!.try("start", "dying", "--network", "frail", "--ip", "10.81.0.201")).code).not.toBe(0);
    isDying = false;
    await a!.startDocker("--live-restore");
    expect(await takes(b!, "10.81.0.201")).toBe(false);
    await eventually("the address is free", () => takes(b!, "10.81.0.201"), COMPARED_MS);

    // A host that starts tells the others all that it has.
    await a!.killWeft();
    await a!.startWeft();
    expect(await takes(a!, "10.81.0.202")).toBe(true);
    for (const host of world.hosts) for (const one of ["200", "203"]) expect(await takes(host, `10.81.0.${one}`)).toBe(false);
    await a!.docker("network", "rm", "frail");
    await a!.docker("remove", "other");
    for (const one of ["200", "203"]) expect(await takes(b!, `10.81.0.${one}`)).toBe(true);
  } finally {
    relay.closeAllConnections();
    relay.close();
  }
});
