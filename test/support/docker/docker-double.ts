// Docker as Weft sees it: its requests to the plugin, and its API, which answers what a test has put into `known`.

import { mkdtempSync, rmSync } from "node:fs";
import { createServer, request, type Server, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pino from "pino";
import { afterEach, beforeEach, expect } from "vitest";
import type { Inspected } from "../../../src/docker/mirror/answers.ts";
import { dockerdAt } from "../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { DockerPlugin } from "../../../src/docker/plugin.ts";
import { partOf } from "../../../src/store/part.ts";
import { type Bench, startController, UPGRADED } from "../fakes/controller.ts";
import { NO_FIREWALLS } from "../fakes/no-firewalls.ts";
import { NO_KERNEL } from "./docker-places.ts";

export let bench: Bench;
export let plugin: DockerPlugin;
export let folder: string;
let docker: Server;
/** What Docker's API answers, by path. */
export let known: Record<string, unknown>;
/** Paths whose next answer is lost. */
export const lost = new Set<string>();
/** Paths that Docker answers with an internal error. */
export const failing = new Set<string>();
/** Paths whose next answer waits for this work. */
export const held = new Map<string, () => Promise<void>>();
/** The response on which Docker's API sends events. */
export let events: ServerResponse | null;

let hasFiles = false;
/** The ids of the networks that Docker has created. */
const created = new Set<string>();

/** Unless a test has set the lists, they follow from the other answers. */
function answerTo(url: string): unknown {
  if (url === "/networks")
    return known[url] ?? Array.from(created, (Id) => ({ Id, Name: "shop", Driver: "weft", ...(known[`/networks/${Id}`] as object) }));
  if (!url.startsWith("/containers/json")) return known[url];
  const all = Object.values(known) as Partial<Inspected>[];
  return all
    .filter(({ Id, Config }) => Id && Config)
    .map((one) => ({ ...one, Names: [one.Name], Labels: one.Config!.Labels, State: one.State?.Status ?? "running" }));
}

/** Call this at the top of a test file. `isDockerd`: this process counts as dockerd, so Weft reads the files that it has open. */
export function useDocker(isDockerd = false): void {
  beforeEach(async () => {
    hasFiles = isDockerd;
    folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-docker-`));
    known = {};
    created.clear();
    events = null;
    docker = createServer(async ({ url = "" }, response) => {
      if (url.includes("&until=")) return void response.end();
      if (url.startsWith("/events?")) {
        events = response;
        return response.flushHeaders();
      }
      if (lost.delete(url)) return void response.destroy();
      const work = held.get(url);
      if (held.delete(url)) await work!();
      const answer = answerTo(url);
      response.statusCode = failing.has(url) ? 500 : answer === undefined ? 404 : 200;
      response.end(JSON.stringify(answer ?? { message: "not found" }));
    });
    await new Promise<void>((done) => docker.listen(join(folder, "api.sock"), done));
    bench = await startController({ options: { grandfathering: UPGRADED } });
    await start();
    await bench.controller.networks.create({ name: "shop", ipam: [{ subnet: "10.1.0.0/29" }, { subnet: "fd01::/64" }], enableIpv6: true });
  });
  afterEach(async () => {
    await plugin.close();
    events?.destroy();
    await new Promise((done) => docker.close(done));
    rmSync(folder, { recursive: true });
  });
}

export async function listen(times: { patienceMs?: number; lookMs?: number } = {}): Promise<void> {
  plugin = await DockerPlugin.listen({
    path: join(folder, "weft.sock"),
    docker: new DockerMirror(dockerdAt(join(folder, "api.sock"), hasFiles ? () => process.pid : undefined)),
    clusterPort: 7946,
    firewalls: NO_FIREWALLS,
    log: pino({ level: "silent" }),
    kernel: NO_KERNEL,
    ...times,
  });
}

/** Starts a controller for the next daemon, with the store of the previous one. */
export async function replaceController(): Promise<void> {
  bench = await startController({ store: bench.store, namespaces: bench.namespaces, options: { grandfathering: UPGRADED } });
}

export async function start(lookMs?: number): Promise<void> {
  await listen(lookMs === undefined ? {} : { lookMs });
  await plugin.serve(bench.controller, partOf(bench.store, "docker/"));
}

export const send = (path: string, body: string): Promise<{ status: number; answer: Record<string, unknown> }> =>
  new Promise((resolve, reject) => {
    const asking = request({ socketPath: join(folder, "weft.sock"), path, method: "POST", agent: false }, async (response) => {
      let text = "";
      for await (const part of response) text += part;
      resolve({ status: response.statusCode!, answer: JSON.parse(text) });
    });
    asking.on("error", reject);
    asking.end(body);
  });

export async function ask(method: string, message: object = {}): Promise<Record<string, unknown>> {
  const { status, answer } = await send(`/${method}`, JSON.stringify(message));
  const { NetworkID = "" } = message as { NetworkID?: string };
  if (method.endsWith("Network") && !answer.Err) {
    created[method.endsWith("CreateNetwork") ? "add" : "delete"](NetworkID);
    events?.write(
      `${JSON.stringify({ Type: "network", Action: created.has(NetworkID) ? "create" : "destroy", Actor: { ID: NetworkID } })}\n`,
    );
  }
  expect(status).toBe(200);
  return answer;
}

/** Repeated requests get the same answer. */
export async function twice(method: string, message: object): Promise<Record<string, unknown>> {
  const first = await ask(method, message);
  expect(await ask(method, message), `${method} again`).toEqual(first);
  return first;
}

export const POOL = { AddressSpace: "weft", Options: { "weft.network": "shop" }, V6: false };
export const SHOP = {
  NetworkID: "a".repeat(64),
  Options: { "com.docker.network.generic": { "weft.network": "shop" } },
  IPv4Data: [{ AddressSpace: "weft", Pool: "10.1.0.0/29", Gateway: "10.1.0.1/29" }],
  IPv6Data: [],
};
export const ENDPOINT = { NetworkID: SHOP.NetworkID, EndpointID: "b".repeat(64) };
export const KEY = "/run/docker/netns/1";
export const sandboxes = () => bench.controller.sandboxes.list();

/** Connects a container, and moves its interface as Docker does. Returns the address. */
export async function run(container: string, config: object = {}, ofImage: object | null = null, more: object = {}): Promise<string> {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  const { Interface } = await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options: {} });
  const { InterfaceName } = await ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
  list(container, config, ofImage, more);
  move((InterfaceName as { SrcName: string }).SrcName, (Interface as { MacAddress: string }).MacAddress);
  return String(Address);
}

export const move = (name: string, mac: string): void => bench.namespaces.moveHostLink(name, KEY, "eth0", mac);

/** Makes Docker's API list the container. */
export function list(name: string, config: object = {}, ofImage: object | null = null, more: object = {}): void {
  known["/images/sha256:1/json"] = { Config: { Labels: ofImage } };
  known[`/networks/${SHOP.NetworkID}`] = { Containers: { c1: { EndpointID: ENDPOINT.EndpointID } } };
  known["/containers/c1/json"] = {
    Id: "c1",
    Name: `/${name}`,
    Image: "sha256:1",
    Config: { Hostname: "c1", Labels: {}, StopSignal: "SIGQUIT", ...config },
    NetworkSettings: { Networks: { shop: { ...ENDPOINT, Aliases: ["www"] } } },
    ...more,
    State: { Running: true, ...(more as Partial<Inspected>).State },
  };
  if (events !== null) tell("start", { name });
}

export const tell = (Action: string, Attributes: object, ID = "c1"): void => {
  events!.write(`${JSON.stringify({ Type: "container", Action, Actor: { ID, Attributes } })}\n`);
};
