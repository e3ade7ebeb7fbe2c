// weft network expose, and hide.
import type { Command } from "commander";
import { isIpv6 } from "../net/text.ts";
import { addCommand, collectList } from "./command.ts";
import type { CliRun } from "./session.ts";

export function registerExpose(parent: Command, host: CliRun): void {
  addCommand<{ from?: string[] }>(parent, host, {
    usage: "expose <network>",
    summary: "Let outside clients reach all ports of a network's sandboxes through this host",
    examples: [
      "weft network expose --from 192.0.2.0/24 shop     # prints the route that these clients need",
      "weft network expose shop                         # all clients with a route to this host",
      "weft network hide shop                           # undoes both",
    ],
    async run(session, [reference], { from = [] }) {
      const response = await session.client.call("network", "Expose", { network: reference!, from, all: from.length === 0 });
      const { network, routes, warnings } = response;
      session.reportWarnings(warnings);
      if (session.format !== "table")
        return session.printObject({ Network: network!.name, From: network!.exposedTo, Routes: routes }, () => "");
      const [who, rest] =
        from.length === 0
          ? ["All clients with a route to this host", ". To limit that, repeat the command with --from 192.0.2.0/24"]
          : [network!.exposedTo.join(" and "), ""];
      const where = network!.scope === "global" ? ` of all hosts on ${network!.displayName}` : ` on ${network!.displayName}`;
      const lines = routes.map(
        ({ destination, gateway }) => `    ip ${isIpv6(gateway) ? "-6 " : ""}route add ${destination} via ${gateway}\n`,
      );
      session.print(`${who} can reach all ports of the sandboxes${where}${rest}.\n`);
      if (session.host.stdoutIsTerminal && network!.project !== "" && network!.scope !== "global")
        session.report("`docker compose down` removes the network: expose it again after the next `up`");
      if (lines.length === 0)
        return session.report(
          "warning: this host has no address that clients can reach, so they can't route through it: repeat this command when it has one",
        );
      session.print(`Clients, or their router, need ${lines.length === 1 ? "this route" : "these routes"}:\n\n${lines.join("")}`);
    },
  }).option("--from <cidr>", "only allow clients from this range, such as 192.0.2.0/24; repeatable (default: all clients)", collectList);
}

export function registerHide(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "hide <network...>",
    summary: "Undo `weft network expose`, so outside clients only reach published ports",
    examples: ["weft network hide shop     # open connections stay open"],
    run: (session, references) =>
      session.forEach(references, async (reference) => {
        const { network } = await session.client.call("network", "Hide", { network: reference });
        session.print(`${network!.displayName}\n`);
      }),
  });
}
