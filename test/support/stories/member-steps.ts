// What happens to the members of services: their programs, their health, and their sleep.
import { notFound } from "../../../src/base/errors.ts";
import type { SandboxRecord } from "../../../src/records/records.ts";
import type { Random } from "../random.ts";
import { HEALTH } from "./cast.ts";
import type { Daemon } from "./machine.ts";
import type { Change } from "./stage.ts";
import { anySandbox, anyService } from "./user-steps.ts";

export const CALL = { by: "a client", ports: ["80/tcp"] };

/** One that isn't an engine's container. */
function anyMember({ controller }: Daemon, dice: Random): SandboxRecord {
  const members = controller.sandboxes.list().filter(({ sandbox }) => sandbox.service !== null && sandbox.engine === undefined);
  if (members.length === 0) throw notFound("this host has no members");
  return dice.pick(members).sandbox;
}

/** Starts a program in the sandbox. Returns its pid. */
export async function startProgram({ controller, programs }: Daemon, sandbox: string, pid: number): Promise<number> {
  programs.living.add(pid);
  await controller.sandboxes.programStarted(sandbox, { process: { pid, start: 1 }, supervisor: null });
  return pid;
}

export const MEMBER_STEPS: Readonly<Record<string, Change>> = {
  "member create": ({ controller }, dice) =>
    controller.sandboxes.create({ name: `m${dice.below(4)}`, service: anyService(controller, dice) }),
  "member availability": (daemon, dice) =>
    daemon.controller.sandboxes.update(anyMember(daemon, dice).id, { availability: dice.pick(["active", "drain"]) }),
  "member weight": (daemon, dice) => daemon.controller.sandboxes.update(anyMember(daemon, dice).id, { serviceWeight: dice.below(3) }),
  "member health": async (daemon, dice) => {
    const { namespacePath, service } = anyMember(daemon, dice);
    const { controller, machine } = daemon;
    if (!machine.sick.delete(namespacePath)) machine.sick.add(namespacePath);
    await controller.services.update(service!.id, { health: dice.chance(0.9) ? HEALTH : null });
  },
  "program start": (daemon, dice) =>
    startProgram(daemon, dice.chance(0.7) ? anyMember(daemon, dice).id : anySandbox(daemon.controller, dice), 100 + dice.below(1_000_000)),
  "program end": async ({ programs }, dice) => programs.end(dice.pick([...programs.living])),
  "member sleep": async (daemon, dice, stage) => {
    const { id, service } = anyMember(daemon, dice);
    const { services, sleep } = daemon.controller;
    await stage.step("its service may sleep", services.update(service!.id, { sleep: { afterMs: 60_000, way: "pause" } }));
    await stage.step("a member is about to sleep", sleep.beginSleep(id));
    await (dice.chance(0.7) ? sleep.fallAsleep(id) : sleep.wake(id, CALL));
  },
  "member wake": async (daemon, dice) => {
    daemon.machine.failsToWake = dice.chance(0.3);
    await daemon.controller.sleep.wake(anyMember(daemon, dice).id, CALL);
  },
};
