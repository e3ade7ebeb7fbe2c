// weft policy: who may talk to whom on a network.
import type { Command } from "commander";
import type { ApplyPoliciesResponse__Output } from "../api/generated/weft/v1/ApplyPoliciesResponse.ts";
import type { Policy, Policy__Output } from "../api/generated/weft/v1/Policy.ts";
import { notFound } from "../base/errors.ts";
import { readEgress } from "../policy/words.ts";
import { registerAllowlists } from "./allowlists/commands.ts";
import { addCommand, addGroup, collect, collectList } from "./command.ts";
import { ReportedError, UsageError } from "./errors.ts";
import { teammateWarnings } from "./policy-grants.ts";
import { uncheckedText } from "./policy-unchecked.ts";
import { allowingPolicy, rulesText, selectorText } from "./policy-words.ts";
import type { CliRun, CliSession } from "./session.ts";

const OF_NETWORK = "--network <network>";
const NAMED = 10;

const namesText = (names: readonly string[]): string =>
  names.length <= NAMED ? names.join(", ") : `${names.slice(0, NAMED).join(", ")} and ${names.length - NAMED} more`;

const losingText = ({ losing }: ApplyPoliciesResponse__Output): string =>
  losing
    .map(({ sandbox, direction, others }) =>
      direction === "ingress"
        ? `${sandbox} will stop accepting traffic from ${namesText(others)}`
        : `${sandbox} will no longer reach ${namesText(others)}`,
    )
    .join("\n");

const apply = (session: CliSession, network: string, policies: Policy[], dryRun = false): Promise<ApplyPoliciesResponse__Output> =>
  session.client.call("policy", "Apply", { network, policies, dryRun });

function requireNetwork(network: string | undefined): string {
  if (network === undefined) throw new UsageError("name the network of the sandboxes: --network shop");
  return network;
}

function registerAllow(parent: Command, host: CliRun): void {
  addCommand<{ network?: string; from?: string[]; to?: string[]; name?: string; yes?: boolean }>(parent, host, {
    usage: "allow",
    summary: "Let only certain clients reach a sandbox",
    examples: [
      "weft policy allow --network shop --from web --to db:5432",
      "weft policy allow --network shop --from app=web --to app=db:5432       # by labels",
      "weft policy allow --network shop --from 192.0.2.0/24 --to web:443      # outside clients, through published ports",
      "weft policy allow --network shop --from web --to 198.51.100.7:443      # web may send only there",
    ],
    async run(session, _, { network, from = [], to = [], name, yes = false }) {
      if (from.length === 0 || to.length === 0) throw new UsageError("name both sides: --from web --to db:5432");
      const policy = allowingPolicy(from, to, name);
      const reference = requireNetwork(network);
      session.reportWarnings(await teammateWarnings(session, reference, policy, to[0]!));
      const losing = yes ? "" : losingText(await apply(session, reference, [policy], true));
      if (losing !== "" && !(await session.confirmed(losing))) {
        session.report("policy allow has been cancelled, and nothing was changed: -y skips the question");
        throw new ReportedError();
      }
      const { warnings } = await apply(session, reference, [policy]);
      session.reportWarnings(warnings);
      session.print(`${policy.name}\n`);
    },
  })
    .option(OF_NETWORK, "network that both sides are on")
    .option("--from <word>", "who may connect: a sandbox, a service, a label or an address; repeatable", collectList)
    .option("--to <word>", "what they may reach, with an optional port: db:5432 or db:8000-8010/udp", collectList)
    .option("--name <name>", "name of the policy (default: derived from --from and --to)")
    .option("-y, --yes", "don't ask for confirmation when others lose access");
}

function registerApply(parent: Command, host: CliRun): void {
  addCommand<{ network?: string; filename?: string[] }>(parent, host, {
    usage: "apply",
    summary: "Create or replace policies from Kubernetes NetworkPolicy files",
    examples: [
      "weft policy apply --network shop -f policy.yaml",
      "weft policy apply -f policy.yaml                # the file's namespace is the network",
      "kubectl get networkpolicy -o yaml | weft policy apply --network shop -f -",
    ],
    async run(session, _, { network, filename = [] }) {
      if (filename.length === 0) throw new UsageError("name the file: -f policy.yaml, or -f - for standard input");
      const { filesAt, policiesIn } = await import("./policy-files.ts");
      const { byNetwork, notes } = policiesIn(await filesAt(filename, session.host), network);
      // If one of them has a mistake, nothing is changed.
      for (const [reference, policies] of byNetwork) await apply(session, reference, policies, true);
      for (const [reference, policies] of byNetwork) {
        const { outcomes, warnings } = await apply(session, reference, policies);
        session.reportWarnings(warnings);
        for (const { name, outcome } of outcomes) session.print(session.quiet ? `${name}\n` : `policy ${name} ${outcome}\n`);
      }
      for (const note of notes) session.report(note);
    },
  })
    .option(OF_NETWORK, "network of the policies (default: the namespace in the file)")
    .option("-f, --filename <path>", "YAML or JSON file, or a folder with such files; - for standard input; repeatable", collect);
}

const document = ({ network, networkDisplayName, name, createdAt, closes, subject, ingress, egress }: Policy__Output) => ({
  ...{ Network: network, NetworkDisplayName: networkDisplayName || network, Name: name, CreatedAt: createdAt },
  ...{ For: selectorText(subject, "all"), From: rulesText(ingress), To: rulesText(egress), Sandboxes: closes },
});

export function register(program: Command, host: CliRun): void {
  const policy = addGroup(program, "policy", "Manage allowlists and policies, which control the traffic of sandboxes");
  registerAllowlists(policy, host);
  registerAllow(policy, host);
  registerApply(policy, host);
  addCommand<{ network?: string }>(policy, host, {
    usage: "ls",
    summary: "List policies",
    examples: ["weft policy ls", "weft policy ls --network shop"],
    async run(session, _, { network = "" }) {
      const { policies } = await session.client.call("policy", "List", { network });
      session.printList(policies.map(document), {
        header: ["NETWORK", "NAME", "FOR", "ACCEPTS", "SENDS TO", "SANDBOXES"],
        cells: (one) => [one.NetworkDisplayName, one.Name, one.For, one.From || "-", one.To || "-", one.Sandboxes.join(", ")],
        id: ({ Name }) => Name,
        whole: [0, 1],
      });
    },
  })
    .alias("list")
    .option(OF_NETWORK, "only list policies of this network");
  addCommand<{ network?: string }>(policy, host, {
    usage: "inspect <policy...>",
    summary: "Show details of policies as JSON",
    examples: ["weft policy inspect web-to-db-5432"],
    async run(session, names, { network = "" }) {
      const { policies } = await session.client.call("policy", "List", { network });
      await session.inspect(names, async (name) => {
        const found = find(policies, name);
        const { subject, ingress, egress } = found;
        return { ...document(found), Subject: subject, Ingress: ingress?.rules ?? null, Egress: egress?.rules ?? null };
      });
    },
  }).option(OF_NETWORK, "network of the policies, if several networks have one with this name");
  addCommand<{ network?: string }>(policy, host, {
    usage: "rm <policy...>",
    summary: "Remove policies; a sandbox with no policy left is unrestricted again",
    examples: ["weft policy rm web-to-db-5432"],
    async run(session, names, { network = "" }) {
      const { policies } = await session.client.call("policy", "List", { network });
      await session.forEach(names, async (name) => {
        await session.client.call("policy", "Remove", { network: find(policies, name).network, names: [name] });
        session.print(`${name}\n`);
      });
    },
  })
    .alias("remove")
    .option(OF_NETWORK, "network of the policies, if several networks have one with this name");
  addCommand<{ network?: string }>(policy, host, {
    usage: "explain <from> <to>",
    summary: "Explain whether one sandbox may reach another, and why; the exit code is 1 if it may not",
    examples: ["weft policy explain web db:5432", "weft policy explain 192.0.2.7 web:443", "weft policy explain web db:53/udp"],
    async run(session, [from, to], { network = "" }) {
      const { target, port, protocol } = destination(to!);
      const answer = await session.client.call("policy", "Explain", { from: from!, to: target, port, protocol, network });
      const shown = (some: typeof answer.steps) =>
        some.map(({ sandbox, direction, by, allowed }) => ({ Sandbox: sandbox, Direction: direction, By: by, Allowed: allowed }));
      const [steps, bypassed] = [shown(answer.steps), shown(answer.bypassed)];
      const line = ({ Sandbox, Direction, By, Allowed }: (typeof steps)[number]): string => {
        if (Direction === "egress") return `  ${Sandbox} ${Allowed ? "may" : "may not"} send to ${to} (${By})\n`;
        return `  ${Sandbox} ${Allowed ? "accepts" : "refuses"} ${from} (${By})\n`;
      };
      const { cause = "", text = "" } = answer.diagnosis ?? {};
      const place = answer.networkDisplayName || answer.network;
      const fields = {
        Allowed: answer.allowed,
        Network: answer.network,
        NetworkDisplayName: place,
        Steps: steps,
        Cause: cause,
        Diagnosis: text,
        ...(answer.doubt !== "" && { Doubt: answer.doubt }),
        Unchecked: answer.unchecked.map(({ sandbox, direction, host }) => ({ Sandbox: sandbox, Direction: direction, Host: host })),
      };
      session.printObject({ ...fields, ...(answer.bypass !== "" && { Bypass: answer.bypass, Bypassed: bypassed }) }, () => {
        if (answer.bypass !== "") {
          const missed = bypassed.map(({ Sandbox, By }) => `  the connection bypasses ${By}, which restricts ${Sandbox}\n`);
          return `allowed on network ${answer.bypass}, where the rules of network ${place} don't apply\n${missed.join("")}`;
        }
        const lines = steps.map(line).join("");
        if (cause !== "") return `${answer.allowed ? "fails" : "refused"} on network ${place}: ${cause}\n${lines}  ${text}\n`;
        if (answer.unchecked.length > 0) {
          const question = { from: from!, to: to!, port: to!.slice(target.length + (to!.startsWith("[") ? 2 : 0)), network };
          const verdict = `partly checked on network ${place}: policies and this host's allowlists don't refuse it`;
          return `${verdict}\n${lines}${uncheckedText(answer.unchecked, question)}`;
        }
        if (answer.doubt !== "") return `uncertain on network ${place}: ${answer.doubt}\n${lines}`;
        const why = steps.length === 0 ? ": nothing limits either of them" : "";
        return `${answer.allowed ? "allowed" : "refused"} on network ${place}${why}\n${lines}`;
      });
      session.reportWarnings(answer.warnings);
      if (!answer.allowed) session.host.exitCode = 1;
    },
  }).option(OF_NETWORK, "network to check (default: the first one that both are on)");
}

function find(policies: readonly Policy__Output[], name: string): Policy__Output {
  const found = policies.filter((one) => one.name === name);
  if (found.length > 1)
    throw notFound(
      `networks ${found.map((one) => one.networkDisplayName || one.network).join(" and ")} each have a policy ${name}: choose one with --network`,
    );
  if (found[0] === undefined) throw notFound(`no policy has the name ${name}: \`weft policy ls\` lists them`);
  return found[0];
}

/** "db:53/udp". An IPv6 address with a port has brackets. */
function destination(text: string): { readonly target: string; readonly port: number; readonly protocol: string } {
  const [read, ...others] = readEgress([text]);
  if (others.length > 0) throw new UsageError(`"${text}" is a list: check one sandbox or address at a time, such as db:5432`);
  const target = text.startsWith("[") ? text.slice(1, text.indexOf("]")) : read?.first ? text.slice(0, text.lastIndexOf(":")) : text;
  return { target, port: read?.first ?? 0, protocol: read === undefined || read.protocol === "any" ? "" : read.protocol };
}
