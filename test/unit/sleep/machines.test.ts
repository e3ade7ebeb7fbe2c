// What the daemon reads from a QMP socket, which belongs to the machine's owner. test/nightly/machines-sleep.test.ts has a real QEMU.
// @needs linux
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { monitorPath } from "../../../src/net/machine-sockets.ts";
import type { SandboxRecord } from "../../../src/records/records.ts";
import { MachineSleeper } from "../../../src/sleep/machines.ts";

async function machineWith(serve: (socket: Socket) => void): Promise<SandboxRecord> {
  const folder = mkdtempSync(join(tmpdir(), "weft-qmp-"));
  const server = createServer((socket) => serve(socket.on("error", () => {}))).listen(monitorPath(folder));
  onTestFinished(() => {
    server.close();
    rmSync(folder, { recursive: true });
  });
  await once(server, "listening");
  return { machine: { folder, ownerUid: process.getuid!() } } as SandboxRecord;
}

const EVENT = '{"event":"RTC_CHANGE"}\n';

it("reads answers between events", async () => {
  const sandbox = await machineWith((socket) =>
    socket.on("data", () => socket.write(`${EVENT.repeat(100)}{"return":{"status":"paused"}}\n`)),
  );
  await expect(new MachineSleeper().prepare(sandbox)).rejects.toThrow("its state in QEMU is paused");
});

it.each([
  ["one line", "x"],
  ["events", EVENT],
])("stops reading a megabyte of %s", async (_, text) => {
  const sandbox = await machineWith((socket) => socket.write(Buffer.alloc(1 << 20, text)));
  await expect(new MachineSleeper().sleep(sandbox)).rejects.toThrow("has sent more than 64 KiB");
});
