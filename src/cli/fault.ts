// weft fault: a bad network between sandboxes, for tests.
//
// A fault lasts as long as its command. The command ends with a signal, or when its standard input closes, which the system does when a
// test is killed.
import { hostname } from "node:os";
import type { Command } from "commander";
import { effectText } from "../api/fault-text.ts";
import type { AddFaultRequest } from "../api/generated/weft/v1/AddFaultRequest.ts";
import type { Fault__Output } from "../api/generated/weft/v1/Fault.ts";
import type { PolicySelector } from "../api/generated/weft/v1/PolicySelector.ts";
import { unavailable } from "../base/errors.ts";
import { linkedController, onAbort } from "../base/waiting.ts";
import { accountName } from "../system/account.ts";
import { ownUid } from "../system/folders.ts";
import { addCommand, addGroup, argumentWords, collectList } from "./command.ts";
import { UsageError } from "./errors.ts";
import { delayNote, type EffectFlags, effectOf, onePort, portsOf, selectorOf } from "./fault-words.ts";
import type { CliRun, CliSession } from "./session.ts";
import { durationMs } from "./values.ts";

interface CommonFlags {
  readonly port?: string;
  readonly for?: string;
}

async function hold(session: CliSession, flags: CommonFlags, request: AddFaultRequest): Promise<void> {
  const { host, client } = session;
  const lasts = flags.for === undefined ? null : durationMs(flags.for);
  if (lasts === 0) throw new UsageError(`invalid --for "${flags.for}": use a time longer than 0, such as 30s`);
  const user = accountName() ?? `user ${ownUid()}`;
  // A process id would mean another process on the daemon's host.
  const by = `${user} (${session.remote === null ? `process ${process.ppid}` : `on ${hostname()}`})`;
  const wanted: AddFaultRequest = { ...request, ...portsOf(flags.port), durationMs: lasts ?? 0, by };
  const interrupted = host.interrupted();
  const closed = lasts === null ? host.inputClosed() : null;
  for await (const { fault } of client.stream("fault", "Add", { ...wanted, dryRun: true }, interrupted)) {
    for (const text of [effectText(fault!), ...fault!.notes]) session.report(text);
    wanted.seed = fault!.seed;
  }
  if (closed?.aborted)
    throw new UsageError(
      "standard input is closed, which would end the fault immediately: leave it open, redirect it with </dev/null, or set a time with --for 30s",
    );
  const over = closed === null ? interrupted : linkedController(interrupted, closed).signal;
  const end = new AbortController();
  let [id, full] = ["", 0];
  const finish = async (): Promise<void> => {
    if (id !== "" && wanted.delayMs) full = await fullOf(client, id).catch(() => 0);
    end.abort();
  };
  void onAbort(over, () => void finish());
  for await (const { fault } of client.stream("fault", "Add", wanted, end.signal)) {
    id = fault!.id;
    session.print(`${id}\n`);
  }
  if (full > 0)
    throw unavailable(
      `${full} packets were dropped instead of delayed, because the queue was full: don't rely on the result, and raise the daemon's setting faults.mib`,
    );
  if (lasts === null && !over.aborted) throw unavailable("the daemon stopped, which ended the fault");
}

/** How many delayed packets were dropped for lack of room. */
async function fullOf(client: CliSession["client"], id: string): Promise<number> {
  const { faults } = await client.call("fault", "List", {});
  return Number(faults.find((fault) => fault.id === id)?.full ?? 0);
}

const withCommonOptions = (command: Command): Command =>
  command
    .option("--port <port>", "only affect traffic to this destination port: 5432, 8000-8010 or 53/udp", onePort)
    .option("--for <duration>", "return immediately, and end the fault after this time: 30s (default: it ends with this command)");

const document = (fault: Fault__Output) => ({
  ...{ ID: fault.id, From: fault.from, To: fault.to, Hosts: fault.hosts, Both: fault.both, Effect: effectText(fault) },
  ...{ Cut: fault.cut, Reject: fault.reject, Loss: fault.loss, DelayMs: fault.delayMs, Seed: fault.seed, Full: Number(fault.full) },
  Reset: fault.reset,
  ...{ By: fault.by, StartedAt: fault.startedAt, EndsAt: fault.endsAt, EndsWithCommand: fault.endsWithCall },
});

export function register(program: Command, host: CliRun): void {
  const fault = addGroup(program, "fault", "Inject network faults between sandboxes, for tests");
  const add = addCommand<CommonFlags & EffectFlags & { from?: string[]; to?: string[] }>(fault, host, {
    usage: "add",
    summary: "Drop or delay packets between sandboxes until this command ends",
    examples: [
      "weft fault add --from api --to db --cut                  # until ctrl-c",
      "weft fault add --from api --to db --cut --port 5432      # api still reaches db's other ports",
      "weft fault add --from app=web --to db --loss 2% --delay 200ms --for 30s    # by label; the command returns immediately",
      "weft fault add --from shop/web --to shop/db --cut        # services of a Compose project",
      "weft fault add --from host:db-1 --to host:db-2 --both --cut    # on a manager: all sandboxes of two hosts",
    ],
    async run(session, _, { from = [], to = [], ...flags }) {
      if (from.length === 0 || to.length === 0) throw new UsageError("name both sides: --from api --to db");
      const effect = effectOf(flags);
      for (const note of delayNote(flags.delay)) session.report(note);
      const ends = { from: from.map((text) => selectorOf("--from", text)), to: to.map((text) => selectorOf("--to", text)) };
      await hold(session, flags, { ...ends, ...effect });
    },
  })
    .option(
      "--from <word>",
      "senders: a sandbox, a service, a label, an address, or host:db-1 for all sandboxes on that host; repeatable",
      collectList,
    )
    .option("--to <word>", "receivers, in the same form; repeatable", collectList)
    .option("--both", "affect both directions")
    .option("--cut", "drop all packets")
    .option("--reject", "with --cut: answer senders with an ICMP error or a reset")
    .option("--reset", "like --cut --reject, and also reset the open connections of programs on embedded hosts")
    .option("--loss <percent>", "drop this percentage of the packets: 2%")
    .option("--delay <duration>", "delay packets by this time: 200ms")
    .option("--seed <number>", "with --loss: drop the same packets as an earlier run with this seed");
  withCommonOptions(add);
  const partition = addCommand<CommonFlags>(fault, host, {
    usage: "partition <sandboxes> <others>",
    summary: "Partition sandboxes from others, in both directions, until this command ends",
    examples: ["weft fault partition db-1 db-2,db-3", "weft fault partition db-1 db-2,db-3 --for 30s"],
    async run(session, [some = "", others = ""], flags) {
      const side = (text: string): PolicySelector[] => argumentWords(text).map((word) => selectorOf("partition", word));
      await hold(session, flags, { from: side(some), to: side(others), both: true, cut: true });
    },
  });
  withCommonOptions(partition);
  addCommand(fault, host, {
    usage: "ls",
    summary: "List faults",
    examples: ["weft fault ls"],
    async run(session) {
      const { faults } = await session.client.call("fault", "List", {});
      session.printList(faults.map(document), {
        header: ["ID", "EFFECT", "BY", "ENDS"],
        cells: ({ ID, Effect, By, EndsAt, EndsWithCommand }) => [ID, Effect, By, EndsWithCommand ? "with its command" : EndsAt],
        id: ({ ID }) => ID,
        whole: [0, 1],
      });
    },
  }).alias("list");
  addCommand<{ all?: boolean }>(fault, host, {
    usage: "rm [fault...]",
    summary: "End faults",
    examples: ["weft fault rm 2", "weft fault rm --all"],
    async run(session, ids, { all = false }) {
      if (!all && ids.length === 0) throw new UsageError("name a fault, or use --all");
      if (all && ids.length > 0) throw new UsageError("name faults or use --all, not both");
      const remove = async (request: { ids?: string[]; all?: boolean }): Promise<void> => {
        const { faults } = await session.client.call("fault", "Remove", request);
        for (const { id } of faults) session.print(`${id}\n`);
      };
      if (all) await remove({ all });
      else await session.forEach(ids, (id) => remove({ ids: [id] }));
    },
  })
    .alias("remove")
    .option("--all", "end all faults of this host");
}
