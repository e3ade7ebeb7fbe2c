// Looks for another machine that runs as this host: the original of a clone, or the clone that has replaced it. clone-check.ts draws the
// conclusions. Other hosts only say where to look, and a machine proves itself with this host's certificate. Only managers are believed.
import { within } from "../../base/clock.ts";
import { WeftError } from "../../base/errors.ts";
import { placesOf } from "../node-places.ts";
import type { Standing } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { isNewerStore } from "../store-id.ts";
import type { AgentOptions } from "./options.ts";
import type { OwnKeys } from "./own-keys.ts";

export interface TwinSearchOptions extends Pick<AgentOptions, "wire" | "timers"> {
  readonly keys: OwnKeys;
  readonly replica: Replica;
}

type Call = readonly [place: string, node: NodeId];

/** Long enough to retransmit lost packets, and for a busy host to answer. */
const ANSWER_MS = 8000;
/** For questions that are repeated, or that a user waits for. */
const BRIEF_MS = 3000;
const HOSTS_ASKED = 8;

export class TwinSearch {
  readonly #options: TwinSearchOptions;

  constructor(options: TwinSearchOptions) {
    this.#options = options;
  }

  get #self(): NodeId {
    return this.#options.keys.membership.self.id;
  }

  get own(): NodeRow | undefined {
    return this.#options.replica.nodes.get(this.#self);
  }

  get others(): NodeRow[] {
    return [...this.#options.replica.nodes.values()].filter(({ id }) => id !== this.#self);
  }

  get managers(): NodeRow[] {
    return this.others.filter(({ role }) => role === "manager");
  }

  /** Reports whether the original answers at the addresses in its row. If it does, it has also learned of this clone. */
  async isOriginalUp(): Promise<boolean> {
    const { own } = this;
    if (own === undefined) return false;
    // A host that roams may still be reached from the network that it is in.
    return await this.#isTwinAt([...placesOf(own), ...placesOf({ addresses: own.addresses, clusterPort: own.clusterPort })]);
  }

  /** The same, but it also asks others, because the original may be behind a NAT, or have moved since the copy was made. */
  async isOriginalAnywhere(): Promise<boolean> {
    const { wire, keys, timers } = this.#options;
    const follows = this.#callsTo(this.managers).map(([place, node]) =>
      within(timers, ANSWER_MS, wire.probes!.ping(place, keys.identity, node, true)).catch(() => false),
    );
    const hasMoved = async (): Promise<boolean> => this.own?.role === "manager" && (await this.#isTwinAt(await this.#managerPlaces()));
    return (await Promise.all([this.isOriginalUp(), hasMoved(), ...follows])).includes(true);
  }

  /** For the manager that serves from its file. Reports whether a machine with its certificate serves a newer store. */
  async isReplaced(): Promise<boolean> {
    const { replica } = this.#options;
    const replaces = async (place: string): Promise<boolean> => {
      const standing = await this.#standingAt(place);
      return standing !== null && isNewerStore(standing.store, replica.store) && (await this.#answersAt([[place, this.#self]], false));
    };
    return (await Promise.all((await this.#managerPlaces()).map(replaces))).includes(true);
  }

  /** Reports whether one of the hosts answers. */
  anyAnswers(hosts: readonly NodeRow[], asClone: boolean): Promise<boolean> {
    return this.#answersAt(this.#callsTo(hosts), asClone);
  }

  #isTwinAt(places: readonly string[]): Promise<boolean> {
    const calls = Array.from(new Set(places), (place): Call => [place, this.#self]);
    return this.#answersAt(calls, true);
  }

  /** Where other hosts know managers to be. */
  async #managerPlaces(): Promise<string[]> {
    const standings = await Promise.all(this.#callsTo(this.others).map(([place]) => this.#standingAt(place)));
    return [...new Set(standings.flatMap((standing) => standing?.managers.slice(0, HOSTS_ASKED) ?? []))];
  }

  async #standingAt(place: string): Promise<Standing | null> {
    const { wire, keys, timers } = this.#options;
    if (wire.standings === undefined) return null;
    return await within(timers, BRIEF_MS, wire.standings.ask(place, keys.identity, false)).catch(() => null);
  }

  /** This host may be in another site than the original, so it tries all their addresses. */
  #callsTo(hosts: readonly NodeRow[]): Call[] {
    const calls = hosts.map((host) =>
      Array.from(new Set([...placesOf(host, this.own), ...placesOf(host)]), (place): Call => [place, host.id]),
    );
    const callable = calls.filter((ofHost) => ofHost.length > 0);
    return callable.slice(0, HOSTS_ASKED).flat();
  }

  async #answersAt(calls: readonly Call[], asClone: boolean): Promise<boolean> {
    const { wire, keys, timers } = this.#options;
    const pings = calls.map(async ([place, node]) => {
      await wire.probes!.ping(place, keys.identity, node, asClone).catch((error: unknown) => {
        // It is the right host, which has got a new certificate since the copy was made.
        if (!(error instanceof WeftError && error.code === "PERMISSION_DENIED")) throw error;
      });
      return true;
    });
    return (await within(timers, ANSWER_MS, Promise.any(pings)).catch(() => null)) === true;
  }
}
