// Remembers which of Docker's networks were bridges, by their names. A host's default driver changes when it becomes a manager, and the
// next `docker compose down` and `up` would otherwise move a project, with its domains, into the cluster.
//
//   kind/<Docker's name>   the network was a bridge. Others need no entry: they get an overlay wherever the host can create one
import { z } from "zod";
import type { ComposeNames } from "../../records/projects.ts";
import type { Store } from "../../store/store.ts";

const PREFIX = "kind/";
/** Test runners give each project a new name. If there are more, those that were created longest ago are forgotten. */
const KINDS_MAX = 1000;

/** `serial` grows with each network. */
const kind = z.object({ project: z.string(), serial: z.number() });
type Kind = z.infer<typeof kind>;

export class NetworkKinds {
  readonly #store: Store;
  /** The oldest first. */
  readonly #bridges: Map<string, Kind>;

  /** `store`: the plugin's. */
  static async open(store: Store): Promise<NetworkKinds> {
    const { entries } = await store.survey(PREFIX);
    const known = entries.flatMap(({ key, value }) => {
      const { data } = kind.safeParse(value);
      return data === undefined ? [] : [[key.slice(PREFIX.length), data] as const];
    });
    return new NetworkKinds(store, new Map(known.sort(([, a], [, b]) => a.serial - b.serial)));
  }

  private constructor(store: Store, bridges: Map<string, Kind>) {
    this.#store = store;
    this.#bridges = bridges;
  }

  get hasBridges(): boolean {
    return this.#bridges.size > 0;
  }

  /** Reports whether Docker's last network with this name was a bridge. */
  wasBridge(name: string): boolean {
    return this.#bridges.has(name);
  }

  /** Notes the driver that a network has got. */
  async note({ project, composeName: name }: ComposeNames, driver: string): Promise<void> {
    if (driver !== "bridge") return await this.#remove(this.wasBridge(name) ? [name] : []);
    const value = { project, serial: ([...this.#bridges.values()].at(-1)?.serial ?? 0) + 1 };
    await this.#store.commit({ puts: [{ key: PREFIX + name, value }] });
    this.#bridges.delete(name);
    this.#bridges.set(name, value);
    await this.#remove([...this.#bridges.keys()].slice(0, -KINDS_MAX));
  }

  knows(project: string): boolean {
    return [...this.#bridges.values()].some((one) => one.project === project);
  }

  /** The project's next networks get the host's default. */
  forget(project: string): Promise<void> {
    return this.#remove([...this.#bridges].flatMap(([name, one]) => (one.project === project ? name : [])));
  }

  async #remove(names: readonly string[]): Promise<void> {
    if (names.length === 0) return;
    await this.#store.commit({ deletes: names.map((name) => PREFIX + name) });
    for (const name of names) this.#bridges.delete(name);
  }
}
