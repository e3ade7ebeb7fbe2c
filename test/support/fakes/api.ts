// Serves the API on a socket in its own folder. The controller is the real one on fakes.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { implementation } from "../../../src/api/calls.ts";
import { ApiClient } from "../../../src/api/client.ts";
import type { Observation } from "../../../src/api/connections/observed.ts";
import { allHandlers } from "../../../src/api/handlers.ts";
import { SERVICES } from "../../../src/api/proto.ts";
import { type AllHandlers, type ApiOptions, type ApiServer, startApi } from "../../../src/api/server.ts";
import { createLogger } from "../../../src/base/log.ts";
import { loadConfig } from "../../../src/config/load.ts";
import type { CnmController } from "../../../src/controller/controller.ts";
import { openAcceptedWarnings } from "../../../src/daemon/accepted-warnings.ts";
import { monitorDiagnostics } from "../../../src/daemon/diagnostics.ts";
import { missingInterfaces } from "../../../src/daemon/host-warnings.ts";
import { Doors, type DoorsOptions } from "../../../src/doors/doors.ts";
import { HostRows } from "../../../src/doors/host-rows.ts";
import { Faults } from "../../../src/faults/faults.ts";
import { History } from "../../../src/history/history.ts";
import type { MachineHost } from "../../../src/machines/served.ts";
import { startController } from "./controller.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { FakeDatapath } from "./fake-datapath.ts";
import { MemoryKeys } from "./memory-keys.ts";
import type { MemoryNames } from "./memory-names.ts";
import { MemoryNamespaces } from "./memory-namespaces.ts";
import { MemoryNat } from "./memory-nat.ts";
import { MemoryStore } from "./memory-store.ts";

/** Calls that change something. */
const CHANGES = {
  networks: ["create", "remove", "prune", "expose", "hide"],
  sandboxes: ["create", "update", "remove", "rename", "stop", "connect", "disconnect", "programStarted"],
  services: ["create", "update", "remove"],
  peers: ["add", "remove"],
  routes: ["remove"],
  policies: ["apply", "remove"],
} as const satisfies { readonly [Noun in keyof CnmController]?: readonly (keyof CnmController[Noun])[] };

export interface ObservedController extends CnmController {
  /** The error for the next call that makes a change. */
  failNext: unknown;
  /** What the calls that make changes were asked for: the request, or else all arguments. */
  readonly requests: unknown[];
}

function observe(controller: CnmController): ObservedController {
  const observed: ObservedController = Object.assign(controller, { failNext: undefined, requests: [] });
  for (const [noun, names] of Object.entries(CHANGES)) {
    const calls = controller[noun as keyof typeof CHANGES] as unknown as Record<string, (...rest: unknown[]) => Promise<unknown>>;
    for (const name of names) {
      const change = calls[name]!;
      calls[name] = async (...rest) => {
        observed.requests.push(rest.find((one) => typeof one === "object" && !Array.isArray(one)) ?? rest);
        const failure = observed.failNext;
        observed.failNext = undefined;
        if (failure !== undefined) throw failure;
        return await change(...rest);
      };
    }
  }
  return observed;
}

export interface ServedApi {
  readonly history: History;
  readonly controller: ObservedController;
  readonly datapath: FakeDatapath;
  readonly faults: Faults;
  readonly keys: MemoryKeys;
  readonly names: MemoryNames;
  readonly cluster: FakeCluster;
  readonly client: ApiClient;
  readonly server: ApiServer;
  readonly socketPath: string;
  readonly folder: string;
  /** The controller's time. It stands still until a test changes it. */
  readonly clock: { now: string };
  readonly namespaces: MemoryNamespaces;
  readonly store: MemoryStore;
  /** The parsed lines of the log. */
  readonly logged: Record<string, unknown>[];
  close(): Promise<void>;
}

/** The front door of a host outside a cluster. It keeps certificates, but starts no Caddy. */
async function closedDoors(controller: DoorsOptions["controller"], stateDir: string, log: DoorsOptions["log"]): Promise<Doors> {
  const doorRows = await HostRows.open(new MemoryStore());
  const cluster = { self: null, nodes: () => [], hostChanged() {}, doorRows } as unknown as DoorsOptions["cluster"];
  const doors = new Doors({
    ...{ controller, cluster, log, config: loadConfig(undefined, { stateDir }), programs: { async kill() {} } },
    ...{
      own: await HostRows.open(new MemoryStore()),
      nameServers: () => [],
      native: {
        connectTcp: () => Promise.reject(new Error("no namespaces")),
        preferNewerListener: async () => {},
      },
      whyUnavailable: null,
    },
  });
  await doors.reconciler.end();
  return doors;
}

/** On Windows, clients connect to a named pipe, which the daemon's server can't create. */
async function startAtPipe({ socketPath, handlers, log }: ApiOptions): Promise<ApiServer> {
  const [server, closing] = [new Server(), new AbortController()];
  const calls = { closing: closing.signal, active: new Set<Promise<void>>(), log };
  for (const [name, definition] of Object.entries(SERVICES))
    server.addService(definition, implementation(definition, handlers[name as keyof AllHandlers] as never, calls));
  await promisify(server.bindAsync.bind(server))(`unix:${socketPath}`, ServerCredentials.createInsecure());
  return {
    address: `unix://${socketPath}`,
    async close() {
      closing.abort();
      await Promise.all(calls.active);
      server.forceShutdown();
    },
  };
}

/** `at`: the socket of an earlier one, for a restart. */
export async function serveApi(at?: string, observation?: Observation): Promise<ServedApi> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
  const isWindows = process.platform === "win32";
  const socketPath = at ?? (isWindows ? `\\\\.\\pipe\\${basename(folder)}` : join(folder, "run", "weft.sock"));
  const namespaces = new MemoryNamespaces();
  namespaces.link(null, "eth0").addresses.push("192.0.2.1/24", "2001:db8::1/64");
  const datapath = new FakeDatapath(namespaces);
  const keys = new MemoryKeys();
  const machines: MachineHost = {
    folder: join(folder, "vm"),
    userOf: (uid) => uid,
    async serve() {},
    warning: () => null,
    removeFolder: () => {},
    async close() {},
  };
  const clock = { now: "2026-01-31T12:00:00.000Z" };
  const underlay = { addresses: ["192.0.2.1", "2001:db8::1"], mtuBytes: 1500, vxlanPort: 4789 };
  const options = { underlay, clock: { nowIso: () => clock.now }, nat: new MemoryNat(), machines, healthProbe: async () => {} };
  const store = new MemoryStore();
  const bench = await startController({ store, namespaces, datapath, keys, options });
  const controller = observe(bench.controller);
  const cluster = new FakeCluster();
  const logged: Record<string, unknown>[] = [];
  const log = createLogger({ level: "debug", format: "json", to: { write: (line) => logged.push(JSON.parse(line)) } });
  const faults = new Faults(
    datapath,
    () => true,
    () => {},
  );
  const doors = await closedDoors(controller, folder, log);
  // It only reads when a test asks.
  const monitor = monitorDiagnostics({ controller, cluster, faults, doors, log }, () => missingInterfaces(datapath));
  await monitor.job.end();
  const history = new History(() => Date.parse(clock.now));
  const handlers = allHandlers(controller, datapath, keys, cluster, faults, doors, {
    version: "1.0.0-test",
    build: { commit: "0123456789ab", time: "2026-01-01T00:00:00.000Z" },
    nodeName: "node-a",
    stateDir: folder,
    socketPath,
    configFile: "/etc/weft/weft.json",
    metrics: null,
    startedAt: "2026-01-02T03:04:05.000Z",
    stopping: () => false,
    flushDns: () => 3,
    observe: async () => "",
    history,
    replacement: { run: () => cluster.replaceSecrets() },
    ...(observation && { observation }),
    diagnostics: () => monitor.current(),
    accepted: await openAcceptedWarnings(store),
    reconciled: () => ({ lastAt: "2026-01-31T12:00:00.000Z", reclaimed: 0, waiting: 0 }),
  });
  const server = await (isWindows ? startAtPipe : startApi)({ socketPath, handlers, log });
  const client = new ApiClient(socketPath);
  return {
    ...{ controller, datapath, faults, keys, clock, namespaces, store, cluster, client, server, socketPath, folder, logged, history },
    names: bench.names,
    async close() {
      client.close();
      await server.close();
      await controller.endChecks();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
