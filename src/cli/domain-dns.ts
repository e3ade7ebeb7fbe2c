// weft domain dns: the zones whose names get certificates by DNS-01.
import type { Command } from "commander";
import { parseDurationMs } from "../base/durations.ts";
import { someOf } from "../base/text.ts";
import { domainText } from "../net/domain.ts";
import { addCommand, addGroup } from "./command.ts";
import { UsageError } from "./errors.ts";
import { readSecretText } from "./secret-file.ts";
import type { CliRun } from "./session.ts";

const nameText = (name: string): string => domainText({ name, path: "" });

export function registerDns(parent: Command, host: CliRun): void {
  const dns = addGroup(parent, "dns", "Get certificates through your DNS provider (DNS-01): for wildcards, and without open ports");
  for (const add of [registerSet, registerList, registerRemove]) add(dns, host);
}

function registerSet(parent: Command, host: CliRun): void {
  addCommand<{ provider?: string; credentials?: string; hook?: string; wait?: string }>(parent, host, {
    usage: "set <zone>",
    summary: "Use DNS-01 for all domains in a zone, or replace the zone's provider and credentials",
    examples: [
      "weft domain dns set --provider cloudflare --credentials cloudflare.env example.com",
      "weft domain dns set --provider rfc2136 --credentials tsig.env example.com",
      "weft domain dns set --hook /usr/local/bin/dns-hook example.com",
    ],
    async run(session, [given], { hook = "", provider = hook && "hook", credentials: file, wait }) {
      if (provider === "") throw new UsageError("no DNS provider specified: add --provider cloudflare, --provider rfc2136 or --hook PATH");
      // Not quoted, because it may be the secret itself.
      if (file !== undefined && /^\w+=/.test(file))
        throw new UsageError("--credentials takes a file with lines of NAME=VALUE: write them to one, or use - for standard input");
      const waitMs = wait === undefined ? 0 : Math.max(parseDurationMs(wait), 1);
      const credentials = file === undefined ? "" : await readSecretText(session, "--credentials", file, "credentials");
      const { zone, warnings } = await session.client.call("domain", "SetDnsZone", { zone: given!, provider, credentials, hook, waitMs });
      session.reportWarnings(warnings);
      session.print(`${nameText(zone)}\n`);
    },
  })
    .option("--provider <name>", "cloudflare or rfc2136")
    .option(
      "--hook <path>",
      "program for any other provider; it gets the arguments present or cleanup, the TXT record's name, and its value",
    )
    .option(
      "--credentials <file>",
      "file with lines of NAME=VALUE; - for standard input. cloudflare: CF_DNS_API_TOKEN. rfc2136: RFC2136_NAMESERVER, RFC2136_TSIG_KEY and RFC2136_TSIG_SECRET. A hook gets them as its environment",
    )
    .option("--wait <duration>", "longest wait for the zone's name servers to show the record (default: 2m)");
}

function registerList(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ls",
    summary: "List the zones that use DNS-01, without their credentials",
    examples: ["weft domain dns ls"],
    async run(session) {
      const { zones } = await session.client.call("domain", "ListDnsZones", {});
      const rows = zones.map(({ zone, provider, hook, waitMs, names }) => ({
        ...{ Zone: nameText(zone), Provider: provider, Hook: hook, Wait: `${Math.round(waitMs / 1000)}s`, Domains: names.map(nameText) },
      }));
      session.printList(rows, {
        header: ["ZONE", "PROVIDER", "WAIT", "DOMAINS"],
        cells: (row) => [row.Zone, row.Hook || row.Provider, row.Wait, someOf(row.Domains) || "none"],
        id: (row) => row.Zone,
      });
    },
  }).alias("list");
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "rm <zone>",
    summary: "Remove a zone's provider and credentials; its certificates stay",
    examples: ["weft domain dns rm example.com"],
    async run(session, [zone]) {
      await session.client.call("domain", "RemoveDnsZone", { zone: zone! });
      session.print(`${zone}\n`);
    },
  }).alias("remove");
}
