// weft route: the subnets that others reach with routes to this host, the hosts' ranges of routed networks, and the configuration for a BGP
// speaker to announce this host's.
import type { Command } from "commander";
import type { Route__Output } from "../api/generated/weft/v1/Route.ts";
import { documentPath } from "../base/paths.ts";
import { addCommand, addGroup } from "./command.ts";
import { UsageError } from "./errors.ts";
import { SPEAKERS } from "./route-config.ts";
import type { CliRun, CliSession } from "./session.ts";

const row = ({ subnet, networkName, host, way, detail }: Route__Output) => ({
  Subnet: subnet,
  Network: networkName,
  Host: host,
  Way: way,
  Detail: detail,
});

const routes = async (session: CliSession): Promise<ReturnType<typeof row>[]> =>
  (await session.client.call("route", "List", {})).routes.map(row);

export function register(program: Command, host: CliRun): void {
  const route = addGroup(program, "route", "Manage routes to sandboxes from outside");
  addCommand(route, host, {
    usage: "ls",
    summary: "List the subnets that outside clients reach through a route to this host, and the ranges of routed networks",
    examples: ["weft route ls"],
    async run(session) {
      session.printList(await routes(session), {
        header: ["SUBNET", "NETWORK", "HOST", "WAY", "DETAIL"],
        cells: (one) => [one.Subnet, one.Network, one.Host, one.Way, one.Detail],
        id: (one) => one.Subnet,
        whole: [0],
      });
    },
  }).alias("list");
  addCommand(route, host, {
    usage: "rm <subnet...>",
    summary: "Release this host's ranges of routed networks that no sandbox uses",
    examples: ["weft route rm 10.244.7.0/24"],
    async run(session, subnets) {
      await session.forEach(subnets, async (subnet) => {
        const removed = await session.client.call("route", "Remove", { subnet });
        session.print(`${removed.subnets.join("\n")}\n`);
      });
    },
  }).alias("remove");
  addCommand(route, host, {
    usage: "config <speaker>",
    summary: "Print a bird or FRR configuration that announces these subnets over BGP",
    examples: ["weft route config bird > /etc/bird/weft.conf && birdc configure", "weft route config frr > /etc/frr/weft.conf"],
    async run(session, [speaker]) {
      const write = Object.hasOwn(SPEAKERS, speaker!) ? SPEAKERS[speaker!] : undefined;
      if (write === undefined) throw new UsageError(`unknown BGP speaker "${speaker}": use ${Object.keys(SPEAKERS).join(" or ")}`);
      const all = (await session.client.call("route", "List", {})).routes;
      const subnets = all.flatMap(({ subnet, wholeSubnet, way }) => (way === "exposed" ? [{ subnet, whole: wholeSubnet }] : []));
      if (subnets.length === 0)
        session.report(`warning: this host exposes no network, so nothing is announced: see ${documentPath("routes.md")}`);
      session.print(write(subnets));
    },
  });
}
