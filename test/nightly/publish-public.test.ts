// Ports, domains and plain networks on hosts whose addresses are public, or behind a public one.
// @needs partner:door:newest
import { chmodSync, copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { domainRow } from "../support/domains/door-hosts.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { diagnosed } from "../support/status.ts";
import { CLUSTER_PORTS, Clouds, type Machine } from "../support/topologies/clouds.ts";
import { askBriefly, echo } from "../support/topologies/routed-host.ts";
import { fieldsOf } from "../support/traffic/link-capture.ts";

const [AWS, GCP, RENUMBERED] = ["198.51.100.5", "198.51.100.130", "198.51.100.131"];
const VISITOR = "192.0.2.99";
const DNS = fileURLToPath(new URL("../support/dns/dns-double.py", import.meta.url));
const open = [...CLUSTER_PORTS, "tcp/8000", "tcp/8080", "tcp/8081"] as const;

let lab: Lab;
let clouds: Clouds;
let visitor: Host;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
  visitor = await clouds.visitor("visitor", VISITOR);
});
afterEach(() => lab.dispose());

const answers = (address: string, port: number, word: string): Promise<unknown> =>
  eventually(`${address}:${port} says ${word}`, async () => (await askBriefly(visitor, address, port)) === word);

async function joinAt({ daemon }: Machine, manager: Machine, address: string, ...flags: readonly string[]): Promise<void> {
  await daemon.must(
    "cluster",
    "join",
    "--token",
    (await manager.daemon.must("cluster", "token", "worker", "-q")).trim(),
    ...flags,
    address,
  );
}

/** Creates a sandbox that says its name at port 80. */
async function serve(daemon: Daemon, name: string, ...flags: readonly string[]): Promise<void> {
  await daemon.must("sandbox", "create", ...flags, name);
  await echo(lab, await daemon.enter(name), 80, "tcp", name);
}

it("publishes at the public addresses of two clouds, and sends nothing between them in the clear", async () => {
  const aws = await clouds.machine("aws", "aws", 5, { public: AWS, open });
  const gcp = await clouds.machine("gcp", "gcp", 6, { public: GCP, open });
  expect((await aws.daemon.cli(["sandbox", "create", "-p", `${AWS}:8080:80`, "early"])).stderr).toContain(
    "use its private address or none",
  );
  await aws.daemon.must("cluster", "init", "--advertise-address", AWS);
  await joinAt(gcp, aws, AWS);
  await eventually("its public address is known", async () => (await aws.daemon.must("node", "inspect", "gcp")).includes(GCP));

  await aws.daemon.must("network", "create", "-d", "overlay", "front");
  await aws.daemon.must("service", "create", "--network", "front", "-p", "8000:80", "-p", `${GCP}:8081:80`, "web");
  const capture = await clouds.capture();
  await serve(aws.daemon, "web-1", "--service", "web");
  await serve(gcp.daemon, "box", "-p", `${GCP}:8080:80`);
  expect(await gcp.daemon.must("port", "box")).toBe(`80/tcp -> ${gcp.address}:8080`);
  for (const address of [AWS, GCP]) await answers(address, 8000, "web-1");
  await answers(GCP, 8081, "web-1");
  await answers(GCP, 8080, "box");
  expect(await askBriefly(visitor, AWS, 8081)).toBe("");
  const file = await capture.stop();
  expect(await fieldsOf(file, "udp.port == 4789", ["frame.number"])).toEqual([]);
  expect(await fieldsOf(file, "udp.port == 4500", ["frame.number"])).not.toEqual([]);

  await serve(aws.daemon, "brief", "-p", `${AWS}:8080:80`);
  await answers(AWS, 8080, "brief");
  await aws.daemon.must("sandbox", "update", "--publish-rm", `${AWS}:8080:80`, "brief");
  expect(await askBriefly(visitor, AWS, 8080)).toBe("");

  await (await clouds.site("gcp")).renumber(gcp, RENUMBERED);
  await answers(RENUMBERED, 8080, "box");
  await answers(RENUMBERED, 8081, "web-1");
});

it("tells the public address for a domain that leads elsewhere", async () => {
  // The door's user can read it.
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-door-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o755);
  const settings = {
    "door.caddy": join(folder, "caddy"),
    resolvConf: join(folder, "resolv.conf"),
    "acme.directory": `https://${VISITOR}/dir`,
  };
  copyFileSync(join(await unpackPartner("door", "newest"), "bin/caddy"), settings["door.caddy"]);
  writeFileSync(settings.resolvConf, `nameserver ${VISITOR}\n`);
  await lab.background(visitor, ["python3", DNS, VISITOR, `*=${VISITOR}`]).until(/ready/);
  const args = Object.entries(settings).flatMap(([name, value]) => ["--set", `${name}=${value}`]);
  const { daemon } = await clouds.machine("aws", "aws", 5, { public: AWS, args });
  clouds.name("aws.example.net", AWS);
  await daemon.must("cluster", "init", "--advertise-address", "aws.example.net");
  await daemon.must("network", "create", "-d", "overlay", "shop");
  await daemon.must("service", "create", "--network", "shop", "--domain", "shop.example.com", "web");
  const problem = await eventually("the issuer has looked", async () => {
    const text = (await domainRow(daemon, "shop.example.com"))?.Problem;
    return text?.includes(`resolves to ${VISITOR}`) ? text : null;
  });
  expect(problem).toContain(
    `point it to this host (${AWS}), or to a public address that is forwarded there. Or use a CNAME record that points to aws.example.net`,
  );
});

it("encrypts older overlays, new ones and ingress between routable addresses, unless they have encrypted=false", async () => {
  // These addresses have to count as routable. Only the lab's own internet has them.
  const [one, two] = [await clouds.server("one", "100.0.0.1"), await clouds.server("two", "100.0.0.2")];
  const optionsOf = async (network: string) => (await one.daemon.json("network", "inspect", network))[0].Options;
  // As for static peers, the host has an overlay before it has a cluster.
  await one.daemon.sigterm();
  await one.daemon.start(["--underlay-address", one.address]);
  await one.daemon.must("network", "create", "-d", "overlay", "front");
  expect(await optionsOf("front")).not.toHaveProperty("encrypted");
  await one.daemon.must("cluster", "init");
  await joinAt(two, one, one.address);
  expect((await one.daemon.cli(["network", "create", "-d", "overlay", "new"])).stderr).toBe("");
  expect((await one.daemon.cli(["network", "create", "-d", "overlay", "--opt", "encrypted=false", "chosen"])).stderr).toBe("");
  await one.daemon.must("service", "create", "--network", "chosen", "-p", "8000:80", "web");
  for (const network of ["front", "new", "ingress"]) expect(await optionsOf(network), network).toHaveProperty("encrypted", "");
  expect(await diagnosed(one.daemon, "network-unencrypted")).toEqual([]);
  await serve(one.daemon, "web-1", "--service", "web");
  await answers(two.address, 8000, "web-1");
});
