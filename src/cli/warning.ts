// weft warning: lists this host's warnings, and accepts those that describe a deliberate choice.
import type { Command } from "commander";
import type { AcceptedWarning__Output } from "../api/generated/weft/v1/AcceptedWarning.ts";
import type { ListWarningsResponse__Output } from "../api/generated/weft/v1/ListWarningsResponse.ts";
import { printableInLine } from "../base/text-output.ts";
import { addCommand, addGroup } from "./command.ts";
import type { CliRun } from "./session.ts";

interface WarningDocument {
  readonly Code: string;
  readonly Object: string;
  readonly Urgent: boolean;
  /** False: it is accepted, and its cause is gone at the moment. */
  readonly Present: boolean;
  /** Empty: it isn't accepted. */
  readonly AcceptedAt: string;
  readonly Text: string;
  readonly Remedy: string;
}

const STATES = ["urgent", "minor", "accepted", "accepted, absent"] as const;

function stateOf({ Urgent, Present, AcceptedAt }: WarningDocument): (typeof STATES)[number] {
  if (AcceptedAt === "") return Urgent ? "urgent" : "minor";
  return Present ? "accepted" : "accepted, absent";
}

function documents({ diagnostics, accepted }: ListWarningsResponse__Output): WarningDocument[] {
  type Named = Pick<AcceptedWarning__Output, "code" | "object">;
  const isSame = (one: Named, other: Named): boolean => one.code === other.code && one.object === other.object;
  const present = diagnostics.map((one) => ({
    Code: one.code,
    Object: one.object,
    Urgent: one.urgent,
    Present: true,
    AcceptedAt: accepted.find((other) => isSame(one, other))?.acceptedAt ?? "",
    Text: one.text,
    Remedy: one.remedy,
  }));
  const absent = accepted
    .filter((one) => !diagnostics.some((other) => isSame(one, other)))
    .map((one) => ({
      Code: one.code,
      Object: one.object,
      Urgent: false,
      Present: false,
      AcceptedAt: one.acceptedAt,
      Text: one.text,
      Remedy: "",
    }));
  return [...present, ...absent].sort((a, b) => STATES.indexOf(stateOf(a)) - STATES.indexOf(stateOf(b)));
}

const acceptedDocument = ({ code, object, acceptedAt, text }: AcceptedWarning__Output): object => ({
  Code: code,
  Object: object,
  AcceptedAt: acceptedAt,
  Text: text,
});

const nameOf = ({ code, object }: AcceptedWarning__Output): string => `${code} for ${printableInLine(object) || "this host"}`;

export function register(program: Command, host: CliRun): void {
  const warning = addGroup(program, "warning", "List this host's warnings, and accept those that are deliberate");
  addCommand<{ accepted?: boolean }>(warning, host, {
    usage: "ls",
    summary: "List the present warnings and the accepted ones",
    examples: ["weft warning ls", "weft warning ls --accepted"],
    async run(session, _, flags) {
      const all = documents(await session.client.call("node", "ListWarnings", {}));
      session.printList(flags.accepted ? all.filter(({ AcceptedAt }) => AcceptedAt !== "") : all, {
        header: ["CODE", "OBJECT", "STATE", "TEXT"],
        cells: (one) => [one.Code, one.Object, stateOf(one), one.Text],
        id: (one) => `${one.Code} ${one.Object}`.trimEnd(),
        whole: [0, 1, 2],
      });
    },
  })
    .alias("list")
    .option("--accepted", "list only the accepted ones");
  addCommand(warning, host, {
    usage: "accept <code> [object]",
    summary: "Hide a warning about one object on this host, even if its container is recreated",
    examples: [
      "weft warning accept domain-bypassed shop/web",
      "weft warning accept domain-bypassed      # if only one object has that warning",
    ],
    async run(session, [code = "", object = ""]) {
      const accepted = (await session.client.call("node", "AcceptWarning", { code, object })).warning!;
      const text = `Accepted ${nameOf(accepted)}: ${printableInLine(accepted.text)}\nTo be warned again, use \`weft warning restore\`.\n`;
      if (!session.quiet) session.printObject(acceptedDocument(accepted), () => text);
    },
  });
  addCommand(warning, host, {
    usage: "restore <code> [object]",
    summary: "Show an accepted warning again",
    examples: ["weft warning restore domain-bypassed shop/web"],
    async run(session, [code = "", object = ""]) {
      const restored = (await session.client.call("node", "RestoreWarning", { code, object })).warning!;
      if (!session.quiet) session.printObject(acceptedDocument(restored), () => `Weft warns of ${nameOf(restored)} again.\n`);
    },
  });
}
