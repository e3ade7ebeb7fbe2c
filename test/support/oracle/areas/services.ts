// Overlay networks and services of a cluster of one host, as the command line and the API show them. Docker's services have no replicas, so
// that nothing is started and scheduled, and Weft's no members.
import { setTimeout as wait } from "node:timers/promises";
import type { NetworkDocument, NodeDocument, ServiceDocument } from "../documents.ts";
import type { Pair } from "../pair.ts";

/** what is asked for -> arguments of `service create`, the name last */
const SERVICES: readonly (readonly [string, readonly string[]])[] = [
  ["name in use", ["web"]],
  ["name with a space", ["a b"]],
  ["name with a dot", ["a.b"]],
  ["name with an underscore", ["a_b"]],
  ["name of 64 characters", ["a".repeat(64)]],
  ["name of a network", ["shop"]],
  ["unknown network", ["--network", "nosuch", "s1"]],
  ["network ingress", ["--network", "ingress", "s1"]],
  ["one network twice", ["--network", "shop", "--network", "shop", "s1"]],
  ["two networks", ["--network", "shop", "--network", "back", "s1"]],
  ["unknown endpoint mode", ["--endpoint-mode", "foo", "s1"]],
  ["endpoint mode dnsrr", ["--network", "shop", "--endpoint-mode", "dnsrr", "s1"]],
  ["dnsrr with a port", ["--network", "shop", "--endpoint-mode", "dnsrr", "-p", "8090:80", "s1"]],
  ["dnsrr with a port in mode host", ["--network", "shop", "--endpoint-mode", "dnsrr", "-p", "published=8090,target=80,mode=host", "s1"]],
  ["port", ["--network", "shop", "-p", "8090:80", "s1"]],
  ["port in the long form", ["--network", "shop", "--publish", "published=8090,target=80", "s1"]],
  ["port in mode host", ["--network", "shop", "-p", "published=8090,target=80,mode=host", "s1"]],
  ["ports of both protocols", ["--network", "shop", "-p", "8090:80", "-p", "8090:80/udp", "s1"]],
  ["range of ports", ["--network", "shop", "-p", "8090-8092:80-82", "s1"]],
  ["port of the engine's choice", ["--network", "shop", "-p", "80", "s1"]],
  ["port that another service has", ["--network", "shop", "-p", "8080:80", "s1"]],
  ["port that another service has, in mode host", ["--network", "shop", "-p", "published=8080,target=80,mode=host", "s1"]],
  ["port that another service has in mode host", ["--network", "shop", "-p", "8081:80", "s1"]],
  ["port in mode host that another service has in that mode", ["--network", "shop", "-p", "published=8081,target=80,mode=host", "s1"]],
  ["port that another service has by UDP", ["--network", "shop", "-p", "8082:80", "s1"]],
  ["port that a container has", ["--network", "shop", "-p", "8083:80", "s1"]],
  ["one port twice", ["--network", "shop", "-p", "8090:80", "-p", "8090:81", "s1"]],
  ["port at one address", ["--network", "shop", "-p", "127.0.0.1:8090:80", "s1"]],
  ["port that is none", ["--network", "shop", "-p", "99999:80", "s1"]],
  ["unknown mode of a port", ["--network", "shop", "-p", "published=8090,target=80,mode=foo", "s1"]],
  ["unknown key of a port", ["--network", "shop", "-p", "published=8090,target=80,foo=bar", "s1"]],
  ["port without a target", ["--network", "shop", "-p", "published=8090", "s1"]],
];

/** what is changed -> arguments of `service update web` */
const UPDATES: readonly (readonly [string, readonly string[]])[] = [
  ["a port more", ["--publish-add", "8090:80"]],
  ["a port of another service", ["--publish-add", "8082:80/udp"]],
  ["a port less", ["--publish-rm", "80"]],
  ["a port that it doesn't publish", ["--publish-rm", "9999"]],
  ["labels", ["--label-add", "tier=web", "--label-add", "new"]],
  ["a label less", ["--label-rm", "new"]],
  ["a label that it doesn't have", ["--label-rm", "nosuch"]],
  ["a network more", ["--network-add", "back"]],
  ["a network that it is on", ["--network-add", "back"]],
  ["a network less", ["--network-rm", "back"]],
  ["a network that it isn't on", ["--network-rm", "back"]],
  ["an unknown network", ["--network-add", "nosuch"]],
];

const FILTERS: readonly (readonly [string, string])[] = [
  ["name", "name=w"],
  ["label", "label=team"],
  ["label and value", "label=team=b"],
  ["unknown key", "foo=bar"],
  ["mode of Docker", "mode=global"],
];

const REMOVAL_MS = 10_000;
const NETWORKS = ["network", "ls", "--filter", "driver=overlay", "--format", "{{.Name}} {{.Driver}}"];
const sorted = (text: string) => text.split("\n").sort().join("\n").trim();

/** The parts of `service inspect` that matter to Docker users. */
const specification = ([document]: ServiceDocument[]) => ({
  Spec: { Name: document?.Spec?.Name, Labels: document?.Spec?.Labels, EndpointSpec: document?.Spec?.EndpointSpec },
  Endpoint: { Spec: document?.Endpoint?.Spec, Ports: document?.Endpoint?.Ports },
  networks: document?.Endpoint?.VirtualIPs?.length,
});

async function networks(pair: Pair) {
  await pair.json("network of the cluster", ["network", "inspect", "shop"]);
  for (const flags of [
    ["--attachable", "--internal"],
    ["--opt", "encrypted", "--label", "a=1"],
  ]) {
    await pair.both(["network", "create", "-d", "overlay", "--subnet", "10.80.3.0/24", ...flags, "n1"]);
    await pair.json(`network with ${flags.join(" ")}`, ["network", "inspect", "n1"]);
    await pair.both(["network", "rm", "n1"]);
  }
  await pair.printed("network ls by scope swarm", ["network", "ls", "--filter", "scope=swarm", "--format", "{{.Name}}"], {
    edit: (text) => sorted(text.replace(/^ingress$/m, "")),
  });
  await pair.printed("network ls with the scope", ["network", "ls", "--filter", "name=shop", "--format", "{{.Name}} {{.Scope}}"]);
  await pair.refused("network whose name is in use", ["network", "create", "-d", "overlay", "shop"]);
  await pair.refused("network whose subnet is in use", ["network", "create", "-d", "overlay", "--subnet", "10.80.1.0/25", "n1"]);
  await pair.act(["network", "rm", "n1"]);
  await pair.refused("container on a network that isn't attachable", ["start", "c1", "--network", "shop"]);
  await pair.act(["remove", "c1"]);
}

async function ingress(pair: Pair) {
  await pair.refused("second ingress network", ["network", "create", "-d", "overlay", "--ingress", "in2"]);
  await pair.refused("ingress network that is attachable", ["network", "create", "-d", "overlay", "--ingress", "--attachable", "in2"]);
  await pair.refused("container on the ingress network", ["start", "c1", "--network", "ingress"]);
  await pair.act(["remove", "c1"]);
  await pair.refused("removal of ingress while a service publishes ports", ["network", "rm", "ingress"], "y\n");
  await pair.refused("removal of a network that a service uses", ["network", "rm", "shop"]);
  await pair.printed("removal of services, one missing", ["service", "rm", "web", "nosuch", "own", "datagrams"]);
  await pair.refused("removal of ingress while no service publishes ports", ["network", "rm", "ingress"], "y\n");
  // Docker's swarm responds before its nodes have removed the network.
  await pair.each(async (side) => {
    for (const deadline = Date.now() + REMOVAL_MS; ; await wait(100)) {
      const listed = await side.act(NETWORKS);
      if (!listed.stdout.includes("ingress") || Date.now() > deadline) return listed;
    }
  });
  await pair.printed("overlays without ingress", NETWORKS, { edit: sorted });
  await pair.refused("ingress network of the user's", [
    "network",
    "create",
    "-d",
    "overlay",
    "--ingress",
    "--subnet",
    "10.82.0.0/24",
    "in2",
  ]);
  await pair.json<NetworkDocument>("that ingress network", ["network", "inspect", "in2"], ([{ Name, Ingress, Attachable, IPAM }]) => ({
    Name,
    Ingress,
    Attachable,
    Config: IPAM.Config,
  }));
}

async function nodes(pair: Pair) {
  const format = ["--format", "{{.Hostname}} {{.Self}} {{.Status}} {{.Availability}} {{.ManagerStatus}}"];
  await pair.printed("node ls", ["node", "ls", ...format]);
  await pair.printed("node ls by role", ["node", "ls", "--filter", "role=worker", ...format]);
  await pair.refused("node ls by unknown key", ["node", "ls", "--filter", "foo=bar"]);
  for (const availability of ["pause", "drain", "foo"]) {
    await pair.refused(`node update --availability ${availability}`, ["node", "update", "--availability", availability, "oracle"]);
    await pair.printed(`node ls after ${availability}`, ["node", "ls", ...format]);
  }
  await pair.both(["node", "update", "--availability", "active", "--label-add", "rack=7", "oracle"]);
  await pair.json<NodeDocument>("node inspect", ["node", "inspect", "self"], ([{ Spec, Description, Status, ManagerStatus }]) => ({
    Spec,
    Hostname: Description.Hostname,
    Status,
    Leader: ManagerStatus.Leader,
    Reachability: ManagerStatus.Reachability,
  }));
  await pair.refused("update of an unknown node", ["node", "update", "--availability", "drain", "nosuch"]);
  await pair.refused("removal of the host itself", ["node", "rm", "oracle"]);
  await pair.refused("demotion of the last manager", ["node", "demote", "oracle"]);
  await pair.printed("promotion of a manager", ["node", "promote", "oracle"]);
}

export async function services(pair: Pair): Promise<void> {
  await pair.refused("node ls without a cluster", ["node", "ls"]);
  await pair.refused("leaving without a cluster", ["swarm", "leave"]);
  await pair.both(
    ["swarm", "init", "--advertise-addr", "192.0.2.1"],
    ["network", "create", "-d", "overlay", "--subnet", "10.80.1.0/24", "shop"],
    ["network", "create", "-d", "overlay", "--subnet", "10.80.2.0/24", "back"],
    ["service", "create", "--network", "shop", "--label", "team=a", "-p", "8080:80", "web"],
    ["service", "create", "--network", "shop", "--label", "team=b", "-p", "published=8081,target=80,mode=host", "own"],
    ["service", "create", "--network", "shop", "-p", "8082:80/udp", "datagrams"],
    ["start", "c0", "-p", "8083:80"],
  );
  await pair.refused("second cluster", ["swarm", "init"]);
  await networks(pair);
  await pair.json("inspect", ["service", "inspect", "web"], specification);
  await pair.json("inspect of a port in mode host", ["service", "inspect", "own"], specification);
  for (const [what, flags] of SERVICES) {
    await pair.refused(what, ["service", "create", ...flags]);
    await pair.act(["service", "rm", flags.at(-1) === "web" ? "s1" : (flags.at(-1) ?? "")]);
  }
  for (const [what, flags] of UPDATES) await pair.printed(`update: ${what}`, ["service", "update", ...flags, "web"]);
  await pair.json("inspect after the updates", ["service", "inspect", "web"], specification);
  await pair.printed("ls", ["service", "ls", "--format", "{{.Name}} {{.Ports}}"], { edit: sorted });
  for (const [what, filter] of FILTERS)
    await pair.printed(`ls by ${what}`, ["service", "ls", "--filter", filter, "--format", "{{.Name}}"], { edit: sorted });
  for (const command of ["inspect", "ps", "update", "rm"])
    await pair.printed(`${command} of a missing one`, ["service", command, "nosuch"]);
  await nodes(pair);
  await ingress(pair);
  await pair.refused("leaving as the last manager", ["swarm", "leave"]);
  await pair.refused("leaving by force", ["swarm", "leave", "--force"]);
  await pair.printed("overlays after that", NETWORKS, { edit: sorted });
  await pair.clean();
}
