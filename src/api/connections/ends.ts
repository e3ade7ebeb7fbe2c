// The ends of connections for one client of the API: each has a number, and the client gets those that are new, have changed or are gone.
//
// Ends of sandboxes and services are known before they have a connection. All others, such as addresses outside, are here as long as a
// connection or a drop refers to them. An end is gone one reading after the last one that refers to it, so clients also see an end whose
// only connection opened and closed between two readings.
import type { EndView } from "../../controller/views/ends.ts";
import { composeReference } from "../../records/compose-references.ts";
import type { ConnectionEnd } from "../generated/weft/v1/ConnectionEnd.ts";

export interface NumberedEnd {
  readonly number: number;
  view: EndView;
  /** How many connections and drops refer to it. */
  uses: number;
  /** Whether the controller still has it. */
  isKnown: boolean;
  /** Whether it was sent to the client. */
  isTold: boolean;
}

type Network = NonNullable<EndView["network"]>;

const isSame = (a: EndView, b: EndView): boolean =>
  a.kind === b.kind &&
  a.id === b.id &&
  a.name === b.name &&
  a.host === b.host &&
  a.network?.name === b.network?.name &&
  a.network?.composeName === b.network?.composeName &&
  a.compose?.composeName === b.compose?.composeName &&
  a.allowlists?.join() === b.allowlists?.join() &&
  a.isAudited === b.isAudited &&
  a.services.join() === b.services.join();

export class Ends {
  readonly #isSelected: (view: EndView) => boolean;
  readonly #nameOf: (address: string) => string;
  readonly #isOwn: (address: string) => boolean;
  #next = 1;
  #byKey = new Map<string, NumberedEnd>();
  /** What has an address, on any network. */
  #byAddress = new Map<string, EndView>();
  readonly #changed = new Set<NumberedEnd>();
  /** Ends of sandboxes that appeared since the last reading. They may have gone again. */
  #passing: EndView[] = [];
  /** Ends that the controller has dropped since the last reading. */
  #left: ReadonlySet<NumberedEnd> = new Set();
  /** Ends to which nothing has referred since the last reading, and since the one before. */
  #unused = new Set<NumberedEnd>();
  #leaving = new Set<NumberedEnd>();

  /**
   * `isSelected`: reports whether the client receives the end before it has a connection. `nameOf`: returns the name of an address outside.
   * `isOwn`: reports whether this host has an address.
   */
  constructor(isSelected: (view: EndView) => boolean, nameOf: (address: string) => string, isOwn = (_: string): boolean => false) {
    this.#isOwn = isOwn;
    this.#isSelected = isSelected;
    this.#nameOf = nameOf;
  }

  /** Adds the ends of a new sandbox. */
  pass(views: readonly EndView[]): void {
    this.#passing.push(...views);
  }

  /** Applies all ends that the controller has. Returns those that it no longer has but that are still used. */
  update(views: readonly EndView[]): NumberedEnd[] {
    this.#byAddress = new Map();
    this.#take(this.#passing);
    this.#passing = [];
    const present = this.#take(views);
    for (const end of present) if (!end.isTold && this.#isSelected(end.view)) this.#changed.add(end);
    const left = [...this.#byKey.values()].filter((end) => end.isKnown && !present.has(end));
    this.#left = new Set(left);
    for (const end of left) {
      end.isKnown = false;
      if (end.uses === 0) this.#unused.add(end);
    }
    return left.filter(({ uses }) => uses > 0);
  }

  /** Reports whether it has left since the last reading. */
  hasLeft(end: NumberedEnd): boolean {
    return this.#left.has(end);
  }

  #take(views: readonly EndView[]): Set<NumberedEnd> {
    const taken = new Set<NumberedEnd>();
    for (const view of views) {
      if (view.address !== "") this.#byAddress.set(view.address, view);
      const end = this.#end(view);
      if (end.isTold && !isSame(end.view, view)) this.#changed.add(end);
      end.view = view;
      end.isKnown = true;
      this.#keep(end);
      taken.add(end);
    }
    return taken;
  }

  /**
   * Returns the ends with these addresses on the network, for a connection or a drop that refers to them until `release`. Null: none of
   * them matches the client's selection.
   */
  use(network: Network, addresses: readonly string[]): NumberedEnd[] | null {
    const views = addresses.map((address, at): EndView => {
      const known = this.#byKey.get(keyOf(network, address))?.view ?? this.#byAddress.get(address);
      const outside = { kind: "outside", id: "", name: "", host: "", services: [] } as const;
      const home = known?.network && known.network.id !== network.id && { home: known.network };
      // Further names may have led to the address since its first connection.
      const name = known === undefined || known.kind === "outside" ? this.#nameOf(address) || (known?.name ?? "") : known.name;
      // The server of `host.docker.internal`. A domain of this host keeps its name.
      const isThisHost = known === undefined && at === 1 && name === "" && this.#isOwn(address);
      return { ...(known ?? outside), ...(isThisHost && { kind: "gateway" }), name, ...home, network, address };
    });
    return views.some(this.#isSelected) ? this.#use(views) : null;
  }

  /** The same for one of a sandbox's ends, and a name that has no address. */
  useName(views: readonly EndView[], name: string): NumberedEnd[] | null {
    const own = views.find(this.#isSelected);
    if (own === undefined) return null;
    return this.#use([own, { kind: "outside", id: "", name, host: "", services: [], network: own.network, address: "" }]);
  }

  #use(views: readonly EndView[]): NumberedEnd[] {
    return views.map((view) => {
      const end = this.#end(view);
      end.uses++;
      this.#keep(end);
      const isRenamed = view.kind === "outside" && view.name !== end.view.name;
      if (isRenamed) end.view = view;
      if (!end.isTold || isRenamed) this.#changed.add(end);
      return end;
    });
  }

  release(end: NumberedEnd): void {
    end.uses--;
    if (end.uses === 0 && !end.isKnown) this.#unused.add(end);
  }

  /** What the client needs to receive since the last call. */
  news(): { ends: ConnectionEnd[]; goneEnds: number[] } {
    const ends = [...this.#changed].map((end) => {
      end.isTold = true;
      return endMessage(end);
    });
    this.#changed.clear();
    for (const { view } of this.#leaving) this.#byKey.delete(mapKeyOf(view));
    const goneEnds = [...this.#leaving].flatMap(({ isTold, number }) => (isTold ? number : []));
    [this.#leaving, this.#unused] = [this.#unused, new Set()];
    return { ends, goneEnds };
  }

  #keep(end: NumberedEnd): void {
    this.#unused.delete(end);
    this.#leaving.delete(end);
  }

  #end(view: EndView): NumberedEnd {
    const key = mapKeyOf(view);
    return this.#byKey.getOrInsertComputed(key, () => ({ number: this.#next++, view, uses: 0, isKnown: false, isTold: false }));
  }
}

const keyOf = (network: Network, address: string): string => `${network.id} ${address}`;
/** An end without an address is identified by its id, or else by its name. */
const mapKeyOf = ({ network, address, id, name, host }: EndView): string =>
  address === "" ? `${host} ${id || name} ${network?.id}` : keyOf(network!, address);

export const endMessage = ({
  number,
  view: { kind, id, name, network, home, address, host, services, compose, allowlists = [], isAudited = false },
}: Pick<NumberedEnd, "number" | "view">): ConnectionEnd => ({
  ...{ number, kind, id, name, address, host },
  networkId: network?.id ?? "",
  networkName: network?.name ?? "",
  homeNetworkName: home?.name ?? "",
  services: [...services],
  allowlists: [...allowlists],
  audited: isAudited,
  ...(compose && { project: compose.project, composeService: composeReference(compose) }),
  ...(network?.composeName && { networkDisplayName: network.composeName }),
  ...(home?.composeName && { homeNetworkDisplayName: home.composeName }),
});
