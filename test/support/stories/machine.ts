// A host of a story: what outlives its daemon, and the daemon, whose parts are connected as src/daemon connects them.
import { join } from "node:path";
import { unavailable } from "../../../src/base/errors.ts";
import type { ControllerOptions } from "../../../src/controller/controller.ts";
import type { Sleeper } from "../../../src/controller/types.ts";
import { builtinDrivers, DriverRegistry } from "../../../src/drivers/registry.ts";
import type { Fault } from "../../../src/faults/faults.ts";
import type { StationReader } from "../../../src/netns/stations.ts";
import { OpenNames } from "../../../src/policy/open-names.ts";
import { Engines } from "../fakes/engines.ts";
import { MemoryDatapath } from "../fakes/memory-datapath.ts";
import { MemoryKeys } from "../fakes/memory-keys.ts";
import { MemoryNamespaces } from "../fakes/memory-namespaces.ts";
import { MemoryNat } from "../fakes/memory-nat.ts";
import { MemoryPrograms } from "../fakes/memory-programs.ts";
import { DEFAULT_BRIDGE } from "../fakes/settled.ts";
import { temporaryFolder } from "../folders.ts";
import { type ControlledHost, startControlled } from "../sim/cluster-controllers.ts";
import type { SimHost } from "../sim/cluster-world.ts";
import { ROLES, SERVICES } from "./cast.ts";
import { openObserved } from "./plan.ts";

/** A running daemon. */
export interface Daemon extends ControlledHost {
  readonly machine: Machine;
  readonly engines: Engines;
}

export class Machine {
  readonly host: SimHost;
  /** The namespaces of members whose health checks fail. */
  readonly sick = new Set<string>();
  /** The MACs or addresses that programs have added, by endpoint. */
  readonly further = new Map<string, readonly string[]>();
  /** Whether sleeping members fail to start. */
  failsToWake = false;
  /** The owners whose declarations the data path refuses. */
  readonly refused = new Set<string>();
  readonly #namespaces = new MemoryNamespaces();
  readonly #programs = new MemoryPrograms();
  readonly #lookedUp = join(temporaryFolder(), "names");
  readonly #randomBytes: (count: number) => Uint8Array;

  constructor(host: SimHost, randomBytes: (count: number) => Uint8Array) {
    this.host = host;
    this.#randomBytes = randomBytes;
  }

  /** `earlier`: the last daemon, with its faults. */
  async start(earlier?: Daemon, faults: readonly Fault[] = []): Promise<Daemon> {
    const { host } = this;
    const keys = new MemoryKeys(new Map(earlier?.keys.stored));
    for (const { address, path } of earlier?.keys.peers() ?? []) keys.take(address, path);
    const nat = new MemoryNat();
    for (const port of earlier?.nat.programs ?? []) nat.programs.add(port);
    const datapath = new MemoryDatapath(this.#namespaces);
    datapath.onChange = (what) => {
      if (this.refused.has(what.replace("declare ", ""))) throw unavailable("the table is full");
    };
    const equipment = { datapath, keys, nat, faults, namespaces: this.#namespaces, programs: this.#programs, open: openObserved };
    const options = (): Partial<ControllerOptions> => {
      host.store.stalls = 0; // or a comparison could find a change half done
      return this.#options();
    };
    const started = await startControlled(host, this.#randomBytes, undefined, true, { ...equipment, options });
    const { controller } = started;
    await controller.ensurePredefined();
    controller.sleep.attach("program", this.#sleeper());
    host.followUnderlay(async (isMtuNew) => {
      if (isMtuNew) await controller.followMtu();
      host.cluster?.hostChanged();
    });
    await earlier?.engines.tell(controller);
    const engines = await Engines.start(started, { networks: ["web", "app", "far", "lab"], services: SERVICES, roles: ROLES });
    return { ...started, machine: this, engines };
  }

  #options(): Partial<ControllerOptions> {
    const { underlay, world } = this.host;
    return {
      underlay,
      drivers: new DriverRegistry(builtinDrivers(underlay)),
      defaultBridge: DEFAULT_BRIDGE,
      openNames: new OpenNames(this.#lookedUp, { nowIso: () => new Date(world.time.nowMs).toISOString() }),
      healthProbe: async (namespacePath) => {
        if (this.sick.has(namespacePath)) throw unavailable("connection refused");
      },
    };
  }

  #sleeper(): Sleeper {
    return {
      whyNoSleep: () => null,
      ports: async (_, protocol) => (protocol === "tcp" ? ["80/tcp"] : []),
      sleep: async () => {},
      wake: async () => {
        if (this.failsToWake) throw new Error("its program is missing");
        return null;
      },
      release: async () => {},
    };
  }

  /** Lets the daemon read `further`. */
  followSecondaries({ controller }: Daemon): Promise<void> {
    const added = (id: string): readonly string[] => this.further.get(id) ?? [];
    // The daemon looks at the MACs on macvlan networks, and at the addresses on ipvlan networks.
    const read: StationReader["read"] = async (wanted) =>
      new Map(Array.from(wanted.keys(), (id) => [id, { macs: added(id), addresses: added(id) }]));
    const host = { links: async () => [], addresses: async () => [] };
    return controller.lan.followSecondaries({ read } as StationReader, { hold: async () => new Map() }, host);
  }
}
