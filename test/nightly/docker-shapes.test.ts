// Compose files with only the driver changed: each container reaches exactly what it reaches on Docker's bridge, which is the oracle.
import { afterAll, beforeAll, expect, it } from "vitest";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../../scripts/oracle/machine.mjs";
import { ComposeProject, serverImage } from "../support/compose-project.ts";
import { composeFileOf, SHAPES, type Shape } from "../support/compose-shapes.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker-hosts.ts";

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
}, 180_000);
afterAll(() => world?.end());

interface Container {
  readonly Id: string;
  readonly Config: { readonly Hostname: string; readonly Labels: Record<string, string> };
  readonly HostConfig: { readonly NetworkMode: string };
  readonly NetworkSettings: {
    readonly Ports: Record<string, { HostPort: string }[] | null>;
    readonly Networks: Record<string, { IPAddress: string; GlobalIPv6Address: string }>;
  };
}

const serviceOf = ({ Config }: Container): string => Config.Labels["com.docker.compose.service"]!;

/** Prints "LABEL=HOSTNAME" for each "LABEL=PLACE" that answers. */
const visits = (busybox: string, places: readonly string[]): string =>
  `for one in ${places.map((one) => `'${one}'`).join(" ")}; do
    (name=$(${busybox} timeout 3 ${busybox} wget -qO- "http://\${one#*=}/hostname" 2>/dev/null) && echo "\${one%%=*}=$name") &
  done; wait`;

/** Who reaches whom, in words that don't depend on addresses. */
async function observe(shape: Shape, project: ComposeProject): Promise<string[]> {
  const all: Container[] = JSON.parse(await host.command("inspect", ...(await project.run("ps", "-q")).split("\n")));
  const owners = all.filter(({ HostConfig }) => !/^(container:|host$)/.test(HostConfig.NetworkMode));
  const addresses = all.flatMap((one) =>
    Object.entries(one.NetworkSettings.Networks).flatMap(([network, { IPAddress, GlobalIPv6Address }]) => [
      ...(IPAddress ? [`${serviceOf(one)} on ${network}=${IPAddress}`] : []),
      ...(GlobalIPv6Address ? [`${serviceOf(one)} on ${network} by IPv6=[${GlobalIPv6Address}]`] : []),
    ]),
  );
  const hostPorts = new Set(
    all.flatMap((one) => Object.values(one.NetworkSettings.Ports).flatMap((some) => some?.map((to) => to.HostPort) ?? [])),
  );
  const at = (address: string): string[] => [...hostPorts].map((port) => `${address} port ${port}=${address}:${port}`);
  const names = [...Object.keys(shape.services), ...(shape.names ?? [])].map((name) => `${name}=${name}`);
  const said = (who: string, text: string): string[] =>
    text.split("\n").flatMap((line) => {
      const [what, hostname] = line.split("=");
      const owner = owners.find(({ Config }) => Config.Hostname === hostname);
      return line === "" ? [] : `${who} reaches ${what}: ${owner ? serviceOf(owner) : hostname}`;
    });
  const ping = `/bin/busybox ping -c 1 -W 2 ${OUTSIDE_ADDRESS} >/dev/null 2>&1 && echo outside=yes &`;
  const curl = async (by: "do" | "outside", address: string): Promise<string[]> => {
    const script = at(address).map(
      (one) => `name=$(curl -sf -m 2 --noproxy '*' ${one.split("=")[1]}/hostname) && echo "${one.split("=")[0]}=$name"`,
    );
    return said(by === "do" ? "the host" : "another machine", (await host.machine[by](["sh", "-c", script.join("\n")])).stdout);
  };
  const seen = await Promise.all([
    ...all.map(async (one) => {
      // The host reaches the containers of a bridge by their addresses, but not those of an overlay (docs/routes.md).
      const places = [...names, ...(one.HostConfig.NetworkMode === "host" ? [] : addresses), ...at(HOST_ADDRESS)];
      return said(
        serviceOf(one),
        await host.command("exec", one.Id, "/bin/busybox", "sh", "-c", `${ping}\n${visits("/bin/busybox", places)}`),
      );
    }),
    curl("do", "127.0.0.1"),
    curl("outside", HOST_ADDRESS),
    host.command("ps", "--format", "docker ps: {{.Names}} {{.Ports}}").then((text) => text.split("\n")),
    ...all.flatMap((one) =>
      one.NetworkSettings.Ports["80/tcp"]
        ? project.run("port", serviceOf(one), "80").then((text) => [`port of ${serviceOf(one)}: ${text}`])
        : [],
    ),
  ]);
  return seen
    .flat()
    .map((line) => line.trim())
    .sort();
}

it.each(Object.entries(SHAPES))(
  "%s",
  async (_, shape) => {
    const seen: string[][] = [];
    for (const driver of ["bridge", "weft"]) {
      const project = new ComposeProject(host, "shape", composeFileOf(shape, driver));
      try {
        await project.run("up", "-d");
        seen.push(await observe(shape, project));
      } finally {
        await project.run("down", "-t", "0");
      }
    }
    expect(seen[0]!.filter((line) => line.includes(" reaches ")).length).toBeGreaterThan(3);
    expect(seen[1]).toEqual(seen[0]);
  },
  180_000,
);
