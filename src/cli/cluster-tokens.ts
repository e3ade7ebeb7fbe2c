// weft cluster token: the tokens that hosts join with, and the command that joins them. A token's secret is printed once, when it is
// created.
import type { Command } from "commander";
import type { JoinToken__Output } from "../api/generated/weft/v1/JoinToken.ts";
import { addCommand, addGroup, integer } from "./command.ts";
import type { CliRun } from "./session.ts";
import { ago, roughly } from "./text.ts";
import { lifetimeS } from "./values.ts";

const USES_MAX = 1_000_000;

/** Shells would interpret the brackets of an IPv6 address as a file pattern. */
const quoted = (word: string): string => (/^[\w.:-]+$/.test(word) ? word : `'${word}'`);

/** Returns the command that joins another host. */
export const joinLine = (token: string, managers: readonly string[]): string =>
  ["weft cluster join --token", token, ...managers.map(quoted)].join(" ");

const row = (token: JoinToken__Output) => ({
  ID: token.id,
  Role: token.role,
  CreatedAt: token.createdAt,
  ExpiresAt: token.expiresAt,
  /** Null: any number. */
  UsesLeft: token.usesLeft < 0 ? null : token.usesLeft,
  Deploy: token.deploy,
});

const MINUTE_S = 60;

/** "in 24 hours", "never" */
function expiryText(expiresAt: string, nowMs: number): string {
  if (expiresAt === "") return "never";
  const seconds = (Date.parse(expiresAt) - nowMs) / 1000;
  // Otherwise a new token for 24 hours would have 23.
  const rounded = Math.ceil(seconds / MINUTE_S) * MINUTE_S;
  return seconds > 0 ? `in ${roughly(rounded).toLowerCase()}` : ago(expiresAt, nowMs).toLowerCase();
}

export function registerTokens(cluster: Command, host: CliRun): void {
  const token = addGroup(cluster, "token", "Manage join tokens").alias("join-token");
  for (const role of ["worker", "manager"]) registerCreate(token, host, role);
  registerList(token, host);
  registerRemove(token, host);
}

interface CreateFlags {
  readonly ttl?: string;
  readonly uses?: number;
  readonly deploy?: boolean;
}

function registerCreate(parent: Command, host: CliRun, role: string): void {
  const create = addCommand<CreateFlags>(parent, host, {
    usage: role,
    summary: `Create a token, and print the command for a ${role} to join`,
    examples: [
      `weft cluster token ${role}`,
      `weft cluster token ${role} --ttl 1h --uses 1       # for one host, within an hour`,
      ...(role === "worker" ? ["weft cluster token worker --deploy                # for servers that run your sites"] : []),
      `weft cluster token ${role} -q                      # prints only the token`,
    ],
    async run(session, _, { ttl = "24h", uses = 0, deploy = false }) {
      const ttlS = lifetimeS("--ttl", ttl) ?? -1;
      const { token, info, managerAddresses } = await session.client.call("cluster", "CreateToken", { role, ttlS, uses, deploy });
      if (session.quiet) {
        session.print(`${token}\n`);
        return;
      }
      const command = joinLine(token, managerAddresses);
      const document = { ...row(info!), Token: token, JoinCommand: command };
      const { ID, ExpiresAt, UsesLeft } = document;
      const hosts = UsesLeft === null ? "any number of hosts" : UsesLeft === 1 ? "one host" : `${UsesLeft} hosts`;
      session.printObject(
        document,
        () =>
          `To add a ${role}${deploy ? " that may deploy" : ""}, run this command on it:\n\n    ${command}\n\n` +
          `The token is for ${hosts} and expires ${expiryText(ExpiresAt, Date.now())}. To revoke it earlier: weft cluster token rm ${ID}\n`,
      );
    },
  })
    .option("--ttl <duration>", "how long the token is valid: 1h, 7d, never (default: 24h)")
    .option("--uses <number>", "how many hosts can join with it (default: any number)", integer("--uses", 1, USES_MAX));
  if (role === "worker") create.option("--deploy", "let these hosts deploy: their containers can get visitors, and be login services");
}

function registerList(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ls",
    summary: "List the valid tokens, without their secrets",
    examples: ["weft cluster token ls"],
    async run(session) {
      const { tokens } = await session.client.call("cluster", "ListTokens", {});
      const nowMs = Date.now();
      session.printList(tokens.map(row), {
        header: ["TOKEN ID", "ROLE", "CREATED", "EXPIRES", "USES LEFT", "DEPLOY"],
        cells: (one) => [
          ...[one.ID, one.Role, ago(one.CreatedAt, nowMs), expiryText(one.ExpiresAt, nowMs)],
          one.UsesLeft === null ? "any" : String(one.UsesLeft),
          one.Deploy ? "yes" : "no",
        ],
        id: (one) => one.ID,
        whole: [0],
        right: [4],
      });
    },
  }).alias("list");
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "rm <token...>",
    summary: "Revoke tokens; hosts that joined with them stay in the cluster",
    examples: ["weft cluster token rm 5f0c1d2e3a4b", "weft cluster token rm $(weft cluster token ls -q)"],
    run: (session, references) =>
      session.forEach(references, async (token) => {
        const { info } = await session.client.call("cluster", "RemoveToken", { token });
        session.print(`${info!.id}\n`);
      }),
  }).alias("remove");
}
