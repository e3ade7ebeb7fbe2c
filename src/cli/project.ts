// weft project: Compose projects, the owners of their data, and the settings that they keep while they are down.

import type { Command } from "commander";
import type { Project__Output } from "../api/generated/weft/v1/Project.ts";
import { forbidden, notFound } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import { addCommand, addGroup } from "./command.ts";
import { registerApply, registerConvert, registerShare } from "./converting/command.ts";
import { registerData } from "./project-data/command.ts";
import type { CliRun } from "./session.ts";

const row = (project: Project__Output) => ({
  ...{ Name: project.name, State: project.state, Hosts: project.hosts, Services: project.services, Networks: project.networks },
  ...{ Passwords: project.passwords, Logins: project.logins, Policies: project.policies, Settings: project.settings },
  ...{ OwnServices: project.ownServices, Problem: project.problem },
  Owners: project.owners.map((one) => ({
    Service: one.service,
    Host: one.host,
    Copies: one.copies,
    Spares: one.spares,
    Separate: one.separate,
  })),
  Sharing: project.sharing,
  Id: project.id,
});

/** "cache on a, b; db on a (spare on b)" */
function dataText({ Owners, Sharing }: ReturnType<typeof row>): string {
  const owners = Owners.map(({ Service, Host, Copies, Spares, Separate }) => {
    const others = [
      ...(Spares.length > 0 ? [`spare on ${someOf(Spares)}`] : []),
      ...(Separate.length > 0 ? [`separate on ${someOf(Separate)}`] : []),
    ];
    return `${Service} on ${someOf([Host || "a former host", ...Copies])}${others.length > 0 ? ` (${others.join("; ")})` : ""}`;
  });
  return [...(Sharing === "separate" ? ["separate here"] : []), ...owners].join("; ");
}

/** "1 password, 2 policies" */
function keepsText({ Passwords, Logins, Policies, Settings, OwnServices }: ReturnType<typeof row>): string {
  const counts = [
    [Passwords, "password", "passwords"],
    [Logins, "login", "logins"],
    [Policies, "policy", "policies"],
    [Settings, "setting", "settings"],
    [OwnServices, "service", "services"],
  ] as const;
  return counts.flatMap(([count, one, many]) => (count === 0 ? [] : `${count} ${count === 1 ? one : many}`)).join(", ");
}

export function register(program: Command, host: CliRun): void {
  const project = addGroup(program, "project", "Convert and show Compose projects, and decide which host's data they use");
  addCommand(project, host, {
    usage: "ls",
    summary: "List projects, with the owners of their data and the settings that they keep",
    examples: ["weft project ls", "weft project ls --format json"],
    async run(session) {
      const rows = (await session.client.call("project", "List", {})).projects.map(row);
      session.printList(rows, {
        header: ["NAME", "STATE", "HOSTS", "SERVICES", "KEEPS", "DATA"],
        cells: (one) => [one.Name, one.State, one.Hosts.join(", "), one.Services.join(", "), keepsText(one), dataText(one)],
        id: (one) => one.Name,
        whole: [0],
      });
      for (const { Problem } of rows) if (Problem !== "") session.report(`warning: ${Problem}`);
    },
  }).alias("list");
  registerData(project, host);
  registerConvert(project, host);
  registerApply(project, host);
  addCommand<{ force?: boolean }>(project, host, {
    usage: "move <project[/service]> <host>",
    summary: "Make another host the owner of a service with data. Copy the data yourself",
    examples: [
      "weft project move shop/db b     # after `docker compose stop db` on its owner",
      "weft project move shop b     # all its services with data",
    ],
    async run(session, [name, target], { force = false }) {
      const moved = await session.client.call("project", "Move", { name: name!, host: target!, force });
      session.printObject({ Services: moved.services, Host: moved.host }, () =>
        moved.services.map((one) => `${moved.host} owns ${one}\n`).join(""),
      );
      for (const warning of moved.warnings) session.report(`warning: ${warning}`);
    },
  }).option("-f, --force", "also while it runs on its owner, or if that host is gone");
  registerShare(project, host);
  addCommand(project, host, {
    usage: "separate <project>",
    summary: "Keep this host's project and its data apart from the cluster's project with its name",
    examples: ["weft project separate shop"],
    async run(session, [name]) {
      const { warnings } = await session.client.call("project", "Separate", { name: name! });
      session.printObject({ Project: name, Sharing: "separate" }, () => `Project ${name} is separate on this host.\n`);
      session.reportWarnings(warnings);
    },
  });
  addCommand(project, host, {
    usage: "stop <project>",
    summary: "Keep clients from waking a project's sleeping containers on this host, until Docker starts them",
    examples: ["docker compose stop && weft project stop shop     # before a backup; `docker compose start` undoes both"],
    async run(session, [name]) {
      const { client } = session;
      const { projects } = await client.call("project", "List", {});
      if (!projects.some((one) => one.name === name))
        throw notFound(`project ${name} not found; list all projects with \`weft project ls\``);
      const here = new Set((await client.call("sandbox", "List", {})).sandboxes.map(({ id }) => id));
      const { services } = await client.call("service", "List", {});
      const members = services
        .flatMap((one) => (one.project === name && one.sleep ? one.members : []))
        .filter((one) => here.has(one.sandboxId));
      const asleep = members.filter(({ state }) => state === "asleep");
      for (const { sandboxId } of asleep) await client.call("sandbox", "Stop", { sandbox: sandboxId });
      const Stopped = asleep.map(({ sandboxName }) => sandboxName);
      session.printObject({ Project: name, Stopped }, () => Stopped.map((one) => `${one}\n`).join(""));
      const awake = members.flatMap(({ state, sandboxName }) => (["asleep", "ended"].includes(state) ? [] : sandboxName));
      if (awake.length > 0)
        throw forbidden(`project ${name} still runs ${someOf(awake)}: run \`docker compose stop\`, and this command again`);
    },
  });
  addCommand<{ force?: boolean }>(project, host, {
    usage: "rm <project...>",
    summary: "Delete the settings that a project keeps, forget its owners, and free its domains",
    examples: ["weft project rm wiki", "weft project rm shop/admin     # only those of one service"],
    async run(session, names, { force = false }) {
      await session.forEach(names, async (name) => {
        const { warnings } = await session.client.call("project", "Remove", { name, force });
        for (const warning of warnings) session.report(`warning: ${warning}`);
        session.print(`${name}\n`);
      });
    },
  })
    .alias("remove")
    .option("-f, --force", "also if it has containers; their services and networks stay as they are");
}
