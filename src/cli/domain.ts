// weft domain: the names that lead to services, and their certificates.

import { createReadStream } from "node:fs";
import type { Command } from "commander";
import type { DomainCertificate__Output } from "../api/generated/weft/v1/DomainCertificate.ts";
import type { DomainState__Output } from "../api/generated/weft/v1/DomainState.ts";
import { unavailable } from "../base/errors.ts";
import { whyUnreadable } from "../base/file-errors.ts";
import { consumeUpTo, MIB } from "../base/limited-input.ts";
import { render } from "../base/phrase.ts";
import { someOf } from "../base/text.ts";
import { decodeText } from "../base/text-input.ts";
import { domainText, redirectPlace, targetText } from "../net/domain.ts";
import { callersPath } from "./callers-files.ts";
import { addCommand, addGroup } from "./command.ts";
import { registerDns } from "./domain-dns.ts";
import { registerPassword } from "./domain-password.ts";
import { UsageError } from "./errors.ts";
import { readSecretFile, sourceOf } from "./secret-file.ts";
import type { CliRun, CliSession } from "./session.ts";

export function register(program: Command, host: CliRun): void {
  const domain = addGroup(program, "domain", "Show the domains of services, and manage their certificates");
  const commands = [registerList, registerCertificate, registerRenew, registerDns, registerAuthority, registerPassword, registerAddresses];
  for (const add of commands) add(domain, host);
}

const day = (iso: string): string => iso.slice(0, "2026-01-01".length);
const nameText = (name: string): string => domainText({ name, path: "" });

const domainRow = ({ domain, service, serviceDisplayName, certificate, open, unchecked, problem, restrictions }: DomainState__Output) => ({
  Domain: domainText(domain!),
  Service: service,
  ServiceDisplayName: serviceDisplayName || service,
  Port: domain!.port,
  Protocol: domain!.protocol,
  Redirect: domainText(redirectPlace(domain!.redirect)),
  To: domain!.to && targetText(domain!),
  Restrictions: restrictions.join(", "),
  Issuer: certificate?.issuer ?? "",
  Serial: certificate?.serial ?? "",
  NotAfter: certificate?.notAfter ?? "",
  Open: open,
  Unchecked: unchecked,
  Problem: problem,
});

/** Longer reasons would be cut off in the table, so they follow it. */
const CELL_MAX = 48;

function registerList(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ls",
    summary: "List domains with their certificates, and show why any aren't available",
    examples: ["weft domain ls", "weft domain ls --format '{{.Domain}} {{.NotAfter}}'"],
    async run(session) {
      const { domains, refused } = await session.client.call("domain", "List", {});
      // Scripts take each line for a domain that exists.
      const rows = [...domains, ...(session.format === "table" && !session.quiet ? refused : [])].map(domainRow);
      const isShort = ({ Open, Problem }: (typeof rows)[number]): boolean => !Open && Problem.length <= CELL_MAX;
      session.printList(rows, {
        header: ["DOMAIN", "SERVICE", "CERTIFICATE", "STATE"],
        cells: (row) => [
          row.Domain,
          row.Redirect === "" ? row.To || `${row.ServiceDisplayName}${row.Port === 0 ? "" : `:${row.Port}`}` : `-> ${row.Redirect}`,
          row.Issuer === "" ? "none" : `${row.Issuer}, until ${day(row.NotAfter)}`,
          isShort(row)
            ? row.Problem
            : `${row.Unchecked ? "unchecked" : row.Open ? "open" : "closed"}${row.Open && row.Restrictions !== "" ? ` (${row.Restrictions})` : ""}${row.Problem === "" ? "" : ", see below"}`,
        ],
        id: (row) => row.Domain,
        whole: [0],
      });
      if (session.format !== "table" || session.quiet) return;
      const byProblem = new Map<string, string[]>();
      for (const row of rows) if (row.Problem !== "" && !isShort(row)) byProblem.getOrInsert(row.Problem, []).push(row.Domain);
      for (const [problem, names] of byProblem) session.print(`\n${problem.includes(names[0]!) ? "" : `${someOf(names)}: `}${problem}\n`);
    },
  }).alias("list");
}

function printCertificates(session: CliSession, certificates: readonly DomainCertificate__Output[]): void {
  const rows = certificates.map(({ names, source, issuer, serial, notAfter }) => ({
    ...{ Names: names.map(nameText).join(", "), Source: source, Issuer: issuer, Serial: serial, NotAfter: notAfter },
  }));
  session.printList(rows, {
    header: ["NAMES", "ISSUER", "EXPIRES", "RENEWED BY"],
    cells: (row) => [row.Names, row.Issuer, day(row.NotAfter), row.Source === "own" ? "you" : "Weft"],
    id: (row) => row.Names,
  });
}

function pemIn(flag: string, path: string, bytes: Buffer): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new UsageError(`${flag}: ${sourceOf(path)}: ${(error as Error).message}. If it is DER or PKCS #12, use the file in PEM instead`);
  }
}

async function readPair(session: CliSession, cert: string, key: string | undefined): Promise<{ certificate: string; key: string }> {
  if (key === undefined) return { certificate: pemIn("--cert", cert, await readSecretFile(session, "--cert", cert, "key")), key: "" };
  const certificate = await consumeUpTo(createReadStream(callersPath(cert)), MIB).catch((error: Error) => {
    throw new UsageError(`--cert: cannot read ${cert}: ${render(whyUnreadable(error))}`);
  });
  if (certificate === null) throw new UsageError(`--cert: ${cert} has more than 1 MiB, which is too large for a certificate and its chain`);
  return { certificate: pemIn("--cert", cert, certificate), key: pemIn("--key", key, await readSecretFile(session, "--key", key, "key")) };
}

function registerCertificate(parent: Command, host: CliRun): void {
  addCommand<{ cert?: string; key?: string; rm?: string }>(parent, host, {
    usage: "cert",
    summary: "Use your own certificate for all names that it covers, or list all certificates",
    examples: ["weft domain cert --cert fullchain.pem --key privkey.pem", "weft domain cert", "weft domain cert --rm '*.example.com'"],
    async run(session, _, { cert, key, rm }) {
      const { client } = session;
      if (rm !== undefined && (cert ?? key) !== undefined) throw new UsageError("use --rm or --cert, not both");
      if (key !== undefined && cert === undefined) throw new UsageError("--key needs the certificate that it belongs to: add --cert FILE");
      if (rm !== undefined) {
        await client.call("domain", "RemoveCertificate", { name: rm });
        return session.print(`${rm}\n`);
      }
      if (cert === undefined) return printCertificates(session, (await client.call("domain", "ListCertificates", {})).certificates);
      const { certificate, warnings } = await client.call("domain", "StoreCertificate", await readPair(session, cert, key));
      session.reportWarnings(warnings);
      printCertificates(session, [certificate!]);
    },
  })
    .option("--cert <file>", "PEM file with the certificate chain")
    .option("--key <file>", "PEM file with its key; - for standard input (default: the --cert file)")
    .option("--rm <name>", "remove your own certificates that cover this name");
}

function registerRenew(parent: Command, host: CliRun): void {
  addCommand<{ all?: boolean }>(parent, host, {
    usage: "renew [name...]",
    summary: "Renew certificates now, with new keys; Weft also renews them automatically before they expire",
    examples: ["weft domain renew shop.example.com", "weft domain renew --all"],
    async run(session, given, { all = false }) {
      const { names } = await session.client.call("domain", "Renew", { names: [...given], all });
      for (const name of names) session.print(`${nameText(name)}\n`);
    },
  }).option("--all", "renew all certificates that Weft obtained");
}

function registerAuthority(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ca",
    summary: "Print the root certificate for private names, such as those that end with .internal or .lan",
    examples: ["weft domain ca > weft.crt"],
    async run(session) {
      const { certificate } = await session.client.call("domain", "Authority", {});
      session.printObject({ Certificate: certificate }, () => certificate);
    },
  });
}

function registerAddresses(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "addresses [network]",
    summary: "Print the front door's fixed addresses, which apps can trust as their proxy",
    examples: ["weft domain addresses", "weft domain addresses -q shop_default", "weft domain addresses --format json"],
    async run(session, [network]) {
      if (network === "") throw new UsageError("the network's name is empty: give one from `weft network ls`, or leave it out");
      const { networks } = await session.client.call("domain", "ListAddresses", { network: network ?? "" });
      // A script mustn't take an empty list for an answer.
      if (network !== undefined && networks[0]!.addresses.length === 0) throw unavailable(networks[0]!.warnings.join("; "));
      const rows = networks.map((one) => ({
        Network: one.network,
        Subnets: one.subnets,
        Addresses: one.addresses,
        Warnings: one.warnings,
      }));
      session.printList(session.quiet ? rows.filter(({ Addresses }) => Addresses.length > 0) : rows, {
        header: ["NETWORK", "SUBNET", "ADDRESSES"],
        cells: (row) => [row.Network, row.Subnets.join(","), row.Addresses.join(",") || "none"],
        id: (row) => row.Addresses.join(","),
        whole: [1, 2],
      });
      session.reportWarnings(networks.flatMap(({ warnings }) => warnings));
      for (const note of new Set(networks.flatMap(({ notes }) => notes))) session.report(note);
    },
  });
}
