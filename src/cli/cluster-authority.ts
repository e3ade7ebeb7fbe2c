// weft cluster ca: the authority that signs the certificates of the cluster's hosts, and its replacement.
import type { Command } from "commander";
import type { ClusterAuthorityResponse__Output } from "../api/generated/weft/v1/ClusterAuthorityResponse.ts";
import { replaceSecrets } from "./cluster-theft.ts";
import { addCommand } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun, CliSession } from "./session.ts";
import { facts } from "./text.ts";

function show(session: CliSession, { certificate, fingerprint, former, waiting }: ClusterAuthorityResponse__Output): void {
  if (session.quiet) {
    session.print(`${fingerprint}\n`);
    return;
  }
  const document = {
    ...{ Fingerprint: fingerprint, Certificate: certificate, Former: former },
    Waiting: waiting.map(({ node, name, state, remedy }) => ({ ID: node, Name: name, State: state, Remedy: remedy })),
  };
  const hosts = waiting.length === 1 ? "1 host still has a certificate" : `${waiting.length} hosts still have certificates`;
  session.printObject(document, () =>
    facts([
      ["fingerprint", fingerprint],
      ["state", former.length === 0 ? "all hosts have certificates from this CA" : `replaces an earlier CA, from which ${hosts}`],
      ...waiting.map(({ name, state, remedy }): [string, string] => ["host", `${name} (${state}): ${remedy}`]),
    ]),
  );
}

export function registerAuthority(parent: Command, host: CliRun): void {
  addCommand<{ rotate?: boolean; stolen?: boolean }>(parent, host, {
    usage: "ca",
    summary: "Show or replace the certificate authority (CA) of the cluster's hosts",
    examples: [
      "weft cluster ca",
      "weft cluster ca --rotate                          # replaces only this CA",
      "weft cluster ca --rotate --stolen                 # after a host or a backup was stolen",
      "weft cluster ca --format '{{.Certificate}}'       # in PEM",
    ],
    async run(session, _, { rotate = false, stolen = false }) {
      if (stolen && !rotate) throw new UsageError("--stolen replaces the CA and other secrets: add --rotate");
      if (stolen) return await replaceSecrets(session);
      if (!rotate) {
        show(session, await session.client.call("cluster", "Authority", {}));
        return;
      }
      const { authority, warnings } = await session.client.call("cluster", "ReplaceAuthority", {});
      session.reportWarnings(warnings);
      if (!session.quiet) session.report("this replaces no keys of domains: after a theft, run `weft cluster ca --rotate --stolen`");
      show(session, authority!);
    },
  })
    .option(
      "--rotate",
      "replace the CA with one that has a new key; hosts get new certificates automatically, and join tokens become invalid",
    )
    .option(
      "--stolen",
      "with --rotate: also replace the keys of domains and the CA for private names, revoke the old certificates, and list what only you can do",
    );
}
