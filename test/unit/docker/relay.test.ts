// The program of Docker's managed plugin, between a client as Docker's and daemons that come and go.
// @needs addon

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { Agent, createServer, request, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pino from "pino";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { dockerdAt } from "../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { DockerPlugin } from "../../../src/docker/plugin.ts";
import { NO_FIREWALLS } from "../../support/fakes/no-firewalls.ts";

const PLUGIN = join(ROOT, "build/docker-plugin");

let folder: string;
let relay: ChildProcess;
/** Docker keeps its connections. */
let agent: Agent;
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-relay-`));
  agent = new Agent({ keepAlive: true, maxSockets: 1 });
  relay = spawn(join(PLUGIN, "rootfs/weft-docker"), [join(folder, "own.sock"), join(folder, "daemon.sock")], { stdio: "inherit" });
  await expect.poll(() => existsSync(join(folder, "own.sock"))).toBe(true);
});
afterEach(async () => {
  agent.destroy();
  relay.kill();
  await once(relay, "exit");
  rmSync(folder, { recursive: true });
});

const ask = (path: string, body = "", socket = "own.sock"): Promise<{ status: number; answer: unknown }> =>
  new Promise((resolve, reject) => {
    const options = {
      socketPath: join(folder, socket),
      path,
      method: "POST",
      agent,
      headers: { "content-length": Buffer.byteLength(body) },
    };
    const asking = request(options, async (response) => {
      let text = "";
      for await (const part of response) text += part;
      resolve({ status: response.statusCode!, answer: JSON.parse(text) });
    });
    asking.on("error", reject);
    asking.end(body);
  });

async function listen(server: Server): Promise<void> {
  server.listen(join(folder, "daemon.sock"));
  await once(server, "listening");
}

it("says without a daemon what it can do, and the same as the daemon", async () => {
  const own = await ask("/NetworkDriver.GetCapabilities");
  expect(own).toEqual({ status: 200, answer: { Scope: "local", ConnectivityScope: "global", GwAllocChecker: true } });
  const constant = ["IpamDriver.GetCapabilities", "IpamDriver.GetDefaultAddressSpaces"];
  const answers = await Promise.all(constant.map((method) => ask(`/${method}`)));
  const daemon = await DockerPlugin.listen({
    path: join(folder, "daemon.sock"),
    docker: new DockerMirror(dockerdAt("")),
    clusterPort: 7946,
    firewalls: NO_FIREWALLS,
    log: pino({ level: "silent" }),
  });
  expect(await Promise.all(constant.map((method) => ask(`/${method}`, "", "daemon.sock")))).toEqual(answers);
  expect((await ask("/NetworkDriver.AllocateNetwork", "{}")).status).toBe(404);
  await daemon.close();
});

it("repeats a request with its contents when the daemon ends during it, and waits for the next one", async () => {
  const seen: string[] = [];
  const body = JSON.stringify({ NetworkID: "ü".repeat(5000) });
  const serve = (answers: boolean): Server =>
    createServer(async (message, response) => {
      let text = "";
      for await (const part of message.setEncoding("utf8")) text += part;
      seen.push(`${message.url} ${text}`);
      if (answers) response.setHeader("content-length", Buffer.byteLength(text)).end(text);
      else message.socket.destroy();
    });
  const first = serve(false);
  await listen(first);
  const answered = ask("/NetworkDriver.Join", body);
  await expect.poll(() => seen.length).toBeGreaterThan(0);
  await new Promise((resolve) => first.close(resolve));
  const second = serve(true);
  await listen(second);
  expect(await answered).toEqual({ status: 200, answer: JSON.parse(body) });
  expect(new Set(seen)).toEqual(new Set([`/NetworkDriver.Join ${body}`]));
  second.close();
});

it("has a configuration whose paths agree", () => {
  const { entrypoint, interface: served, mounts } = JSON.parse(readFileSync(join(PLUGIN, "config.json"), "utf8"));
  expect(entrypoint).toEqual(["/weft-docker", `/run/docker/plugins/${served.socket}`, `${mounts[0].destination}/weft.sock`]);
  expect(existsSync(join(PLUGIN, "rootfs", entrypoint[0]))).toBe(true);
});
