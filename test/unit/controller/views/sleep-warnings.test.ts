// Follows the remedy of each warning about sleep, with the real controller and a simulated program.
import { afterEach, beforeEach, expect, it } from "vitest";
import { notFound, unavailable } from "../../../../src/base/errors.ts";
import type { CnmController } from "../../../../src/controller/controller.ts";
import type { Diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { WaitingClients } from "../../../../src/sleep/calls.ts";
import { ProgramSleeper } from "../../../../src/sleep/programs.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { STATE_DIR, startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";
import { FIRST_PID, MemoryPrograms } from "../../../support/fakes/memory-programs.ts";

const PROCESS = { pid: FIRST_PID, start: 1 };
const CALL = { by: "a client", ports: ["80/tcp"] };

let controller: CnmController;
let programs: MemoryPrograms;
let member: string;
/** What the member does. */
let program: { listens: boolean; failure: Error | null };

const ofHost = (): readonly Diagnostic[] => controller.warnings();
const ofWiki = async (): Promise<readonly Diagnostic[]> => (await controller.services.inspect("wiki")).warnings;

async function fallAsleep(): Promise<void> {
  await controller.sleep.beginSleep(member);
  await controller.sleep.fallAsleep(member);
}

beforeEach(async () => {
  [programs, program] = [new MemoryPrograms(), { listens: true, failure: null }];
  ({ controller } = await startController({ options: { programs, nat: new MemoryNat() } }));
  const attempt = async (): Promise<void> => (program.failure === null ? undefined : Promise.reject(program.failure));
  controller.sleep.attach("program", {
    ...{ whyNoSleep: () => null, ports: async (_, protocol) => (program.listens && protocol === "tcp" ? ["80/tcp"] : []) },
    ...{ sleep: attempt, wake: () => attempt().then(() => PROCESS), release: async () => {} },
  });
  await controller.networks.create({ name: "shop" });
  await controller.services.create({ name: "wiki", networks: [{ network: "shop" }], sleep: { afterMs: 60_000, wakeTimeoutMs: 1000 } });
  member = (await controller.sandboxes.create({ name: "wiki-1", service: "wiki" })).sandbox.id;
  programs.living.add(PROCESS.pid);
  await controller.sandboxes.programStarted(member, { process: PROCESS, supervisor: null });
});
afterEach(() => controller.endChecks());

it("keeps a port open that is published without mode=host", async () => {
  const port = parsePortSpec("8080:80");
  await controller.services.update("wiki", { publishAdd: [{ ...port, hostMode: true }] });
  await expectRemedy("sleep-host-port", ofWiki, () => controller.services.update("wiki", { publishRemove: [port], publishAdd: [port] }));
});

it("pauses a member that it couldn't start again", async () => {
  controller.sleep.attach("program", new ProgramSleeper(programs, STATE_DIR));
  const pause = () => controller.services.update("wiki", { sleep: { afterMs: 600_000, way: "pause" } });
  expect((await expectRemedy("sleep-prevented", ofWiki, pause)).remedy).toContain("add pause to the service's sleep setting");
});

it("stops only one of two members that keep a network in use, if both fall asleep at once", async () => {
  const second = (await controller.sandboxes.create({ name: "wiki-2", service: "wiki" })).sandbox.id;
  await controller.sandboxes.programStarted(second, { process: PROCESS, supervisor: null });
  const stopped: string[] = [];
  controller.sleep.attach("program", {
    whyNoSleep: () => null,
    keptNetwork: ({ id }, isStopping) => {
      const other = id === member ? second : member;
      return isStopping(other) || stopped.includes(other) ? "shop" : undefined;
    },
    ports: async () => [],
    sleep: async ({ id }) => void stopped.push(id),
    wake: async () => PROCESS,
    release: async () => {},
  });
  for (const id of [member, second]) await controller.sleep.beginSleep(id);
  await Promise.all([member, second].map((id) => controller.sleep.fallAsleep(id)));
  expect(stopped).toEqual([member]);
  expect((await ofWiki()).filter(({ code }) => code === "sleep-keeps-network")).toMatchObject([
    { severity: "note", subject: { name: "wiki-2" } },
  ]);
});

it("says why a member didn't fall asleep, until it does", async () => {
  program.failure = notFound("its weft-shim has exited");
  await fallAsleep();
  const { text } = await expectRemedy("sleep-failed", ofHost, () => {
    program.failure = null;
    return fallAsleep();
  });
  expect(text).toBe("member wiki-1 of service wiki couldn't be put to sleep: its weft-shim has exited");
});

it("says why a member didn't wake, until the next client starts it", async () => {
  await fallAsleep();
  program.failure = notFound("its program can't start");
  await controller.sleep.wake(member, CALL);
  await expectRemedy("wake-failed", ofHost, () => {
    program.failure = null;
    return controller.sleep.wake(member, CALL);
  });
});

it("warns of a member that is slower than the wake timeout, until it listens", async () => {
  await fallAsleep();
  program.listens = false;
  await controller.sleep.wake(member, CALL);
  const { steps } = await expectRemedy("wake-slow", ofHost, () => Object.assign(program, { listens: true }));
  expect(steps.map(({ text }) => text)).toEqual(["weft logs wiki-1", "--wake-timeout"]);
});

it("warns of a host that doesn't wake its member, until it answers", async () => {
  await fallAsleep();
  const { service } = await controller.services.inspect("wiki");
  let answers = false;
  const sleep: CnmController["sleep"] = {
    ...{ ...controller.sleep, serviceAt: () => ({ ...service, sleep: { ...service.sleep!, wakeTimeoutMs: 20_000 } }), mayWake: () => true },
    wakeTargeted: (target, call) => (answers ? controller.sleep.wakeTargeted(target, call) : Promise.reject(unavailable("no answer"))),
  };
  const clock = { monotonicMs: () => performance.now() };
  const clients = new WaitingClients({
    controller: sleep,
    calls: { dismiss: async () => {} },
    clock,
    failed: (error) => expect.unreachable(error.message),
  });
  clients.heard({ domain: "shop", vip: "10.0.0.100", client: "10.0.0.2", protocol: 6, port: 80 });
  await expectRemedy("wake-unanswered", ofHost, () => {
    answers = true;
  }).finally(() => clients.end());
});
