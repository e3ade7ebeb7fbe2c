// weft inspect: finds sandboxes, networks and services by name, as `docker inspect` finds all kinds of objects.
import type { Command } from "commander";
import { ambiguous, notFound, WeftError } from "../base/errors.ts";
import { addCommand } from "./command.ts";
import { networkDocument, sandboxDocument } from "./documents.ts";
import { UsageError } from "./errors.ts";
import { serviceDocument } from "./service.ts";
import type { CliRun, CliSession } from "./session.ts";

type Document = Readonly<Record<"Name" | "DisplayName" | "Project", string>>;
type Find = (session: CliSession, reference: string) => Promise<Document>;

/** By the name of the type, in the order in which they are tried. */
const TYPES: Readonly<Record<string, Find>> = {
  sandbox: async (session, sandbox) => sandboxDocument((await session.client.call("sandbox", "Inspect", { sandbox })).sandbox!),
  network: async (session, network) => networkDocument(await session.client.call("network", "Inspect", { network })),
  service: async (session, service) => serviceDocument((await session.client.call("service", "Inspect", { service })).service!),
};

/** Returns the first object that has this very name, or else what Compose's names or the start of an id mean. */
async function find(session: CliSession, reference: string): Promise<Document> {
  const found = new Map<string, Document>();
  const refusals: WeftError[] = [];
  for (const [type, inspect] of Object.entries(TYPES)) {
    try {
      const document = await inspect(session, reference);
      if ([document.Name, document.DisplayName].includes(reference)) return document;
      found.set(type, document);
    } catch (error) {
      if (!(error instanceof WeftError) || !["NOT_FOUND", "INVALID_ARGUMENT"].includes(error.code)) throw error;
      if (error.code !== "NOT_FOUND") refusals.push(error);
    }
  }
  const [refusal] = refusals;
  if (refusal !== undefined) throw refusal;
  const [first] = found.values();
  if (first === undefined)
    throw notFound(`no such object: ${reference}: \`weft sandbox ls\`, \`weft network ls\` and \`weft service ls\` list them`);
  // A service with its only container isn't ambiguous, but a project with a service of its name is.
  const network = found.get("network");
  if (network?.Project === reference && found.size > 1)
    throw ambiguous(
      reference,
      Array.from(found.values(), ({ DisplayName }) => DisplayName),
    );
  return first;
}

/** Docker's word for a sandbox is container. */
function finder(type: string | undefined): Find {
  if (type === undefined) return find;
  const name = type === "container" ? "sandbox" : type;
  if (!Object.hasOwn(TYPES, name)) throw new UsageError(`unknown type "${type}": use sandbox, network or service`);
  return TYPES[name]!;
}

export function register(program: Command, host: CliRun): void {
  addCommand<{ type?: string }>(program, host, {
    usage: "inspect <object...>",
    summary: "Show details of sandboxes, networks and services as JSON",
    examples: ["weft inspect web", "weft inspect -f '{{.NetworkSettings.Networks.lab.IPAddress}}' web", "weft inspect --type network web"],
    async run(session, references, { type }) {
      const inspect = finder(type);
      await session.inspect(references, (reference) => inspect(session, reference));
    },
  })
    .option("-f <format>", "same as --format")
    .option(
      "--type <type>",
      "type of the object, if several have the name: sandbox, network or service (default: the first match, in this order)",
    );
}
