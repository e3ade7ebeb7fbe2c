// Which containers have an attached client. A shell with Docker's name plays the client.
// test/nightly/docker-sleep-awake.test.ts has real ones.
// @needs linux
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import type { DockerEvent } from "../../../../src/docker/mirror/api.ts";
import type { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { Attachments } from "../../../../src/docker/sleep/attachments.ts";
import { MemoryStore } from "../../../../src/store/memory.ts";

/** Only the test's own, because the machine's other processes may be Docker's clients too. */
let pids: number[];
let store: MemoryStore;
let attachments: Attachments;
/** The events that Docker remembers. */
let earlier: DockerEvent[];
let timeNano = 0;

const event = (Action: string): DockerEvent => ({ Action, Actor: { ID: "web", Attributes: {} }, timeNano: ++timeNano });

async function tell(...actions: string[]): Promise<void> {
  for (const action of actions) await attachments.happened(event(action));
}

async function startDaemon(): Promise<void> {
  const events = async (_: string, each: (one: DockerEvent) => void): Promise<void> => earlier.forEach(each);
  attachments = new Attachments(
    { docker: { api: { events } } as unknown as DockerMirror, records: await DockerRecords.open(store) },
    () => pids,
  );
  await attachments.catchUp();
}

async function startClient(command: string): Promise<ChildProcess> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-attach-`));
  symlinkSync("/bin/sh", join(folder, "docker"));
  const client = spawn(join(folder, "docker"), ["-c", "echo; read line", command], { argv0: "sh" });
  onTestFinished(() => {
    client.kill();
    rmSync(folder, { recursive: true });
  });
  await once(client.stdout, "data");
  pids.push(client.pid!);
  return client;
}

beforeEach(async () => {
  [store, earlier, pids] = [new MemoryStore(), [], []];
  await startDaemon();
});

it("lasts through restarts of the container and of the daemon, until the client exits", async () => {
  const client = await startClient("up");
  await startClient("events");
  await tell("attach", "start", "die", "start");
  await startDaemon();
  expect([attachments.has("web"), attachments.has("db")]).toEqual([true, false]);
  client.kill();
  await once(client, "exit");
  expect(attachments.has("web")).toBe(false);
});

it("ends when the container is stopped, although another project's client still runs", async () => {
  await startClient("up");
  await tell("attach", "die", "stop", "start");
  expect(attachments.has("web")).toBe(false);
});

it("lasts for the container's run if the client is another program", async () => {
  await tell("attach", "start");
  expect(attachments.has("web")).toBe(true);
  await tell("die", "start");
  expect(attachments.has("web")).toBe(false);
});

it("follows the events that happened while the daemon was down", async () => {
  earlier = [event("stop"), event("attach")];
  await startDaemon();
  expect(attachments.has("web")).toBe(true);
  earlier.push(event("die"), event("stop"));
  await startDaemon();
  expect(attachments.has("web")).toBe(false);
});

it("doesn't begin again when the next daemon reads the event of a client that has exited", async () => {
  const client = await startClient("run");
  earlier = [event("attach")];
  await attachments.happened(earlier[0]!);
  client.kill();
  await once(client, "exit");
  await startDaemon();
  expect(attachments.has("web")).toBe(false);
});
