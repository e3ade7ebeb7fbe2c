// Closing a Mac's lid: its daemons stop, and when they go on, their clocks have jumped. Machines on that Mac have slept too.
// @needs tcp
import { once } from "node:events";
import { afterAll, expect, it } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { LikeMacos } from "../support/macos/libc.ts";
import { warningsOf } from "../support/portable/hosts.ts";
import { answerOf, idle, localClient } from "../support/portable/local-ports.ts";
import { PortableDaemon } from "../support/portable/portable-daemon.ts";
import { routedGuest, tcpGuest } from "../support/portable/tcp-guests.ts";

const HOUR_S = 3600;
const daemons: PortableDaemon[] = [];
afterAll(() => Promise.all(daemons.map((daemon) => daemon.remove())));

async function startOn(macos: LikeMacos, name: string): Promise<PortableDaemon> {
  const daemon = new PortableDaemon(name, ["env", ...Object.entries(macos.env).map((entry) => entry.join("="))]);
  daemons.push(daemon);
  return await daemon.start();
}

/** Returns when the timers that were due have run. */
async function closeLid(macos: LikeMacos, seconds: number, ...sleepers: readonly PortableDaemon[]): Promise<void> {
  for (const daemon of sleepers) daemon.signal("SIGSTOP");
  macos.sleep(seconds);
  for (const daemon of sleepers) daemon.signal("SIGCONT");
  for (const daemon of sleepers) await daemon.must("status");
}

it.each([320, 12 * HOUR_S])("keeps an idle connection to a machine's published port through %d s", async (seconds) => {
  const macos = new LikeMacos(temporaryFolder());
  const daemon = await startOn(macos, "mac");
  await daemon.api.network.create({ name: "lab" });
  const publish = [{ hostAddress: "127.0.0.1", portFirst: 22 }];
  (await routedGuest(daemon.api, "vm", { attachments: [{ network: "lab" }], publish })).echo(22);
  const { sandbox } = await daemon.api.sandbox.inspect({ sandbox: "vm" });
  const session = await idle(localClient(sandbox!.ports[0]!.hostPort));
  const errors: Error[] = [];
  session.on("error", (error) => errors.push(error));

  await closeLid(macos, seconds, daemon);
  expect(errors).toEqual([]);
  expect(await answerOf(session, "still here")).toBe("still here");
  const { network } = await daemon.api.network.create({ name: "later" });
  expect(Date.parse(network!.createdAt) - Date.now()).toBeGreaterThan((seconds - 60) * 1000);
});

it("keeps a cluster on the Mac, and a connection over its encrypted network, for longer than keys last", async () => {
  const macos = new LikeMacos(temporaryFolder());
  const a = await startOn(macos, "a");
  const b = await startOn(macos, "b");
  const { token, status } = await a.api.cluster.init({ advertiseAddress: "127.0.0.1" });
  await b.api.cluster.join({ token, managers: status!.managerAddresses });
  await a.must("network", "create", "--driver", "overlay", "--opt", "encrypted", "safe");
  const server = (await tcpGuest(a.api, "server", "safe")).echo(22);
  const client = await tcpGuest(b.api, "client", "safe");
  const session = client.stack.connect({ address: server.address[4], port: 22, allowHalfOpen: true });
  await once(session, "connect");
  await idle(session);

  await closeLid(macos, 12 * HOUR_S, a, b);
  expect(await answerOf(session, "still here")).toBe("still here");
  for (const daemon of [a, b]) {
    await expect.poll(() => daemon.must("node", "ls")).toMatch(/ Ready .*\n.* Ready /);
    await expect.poll(() => warningsOf(daemon.api)).toEqual([]);
  }
});
