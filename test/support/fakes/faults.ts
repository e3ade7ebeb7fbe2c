// Faults beside a controller, connected as src/daemon connects them.
import type { CnmController } from "../../../src/controller/controller.ts";
import type { DatapathStats } from "../../../src/datapath/datapath-api.ts";
import type { OtherHosts } from "../../../src/faults/across-hosts.ts";
import { NO_ADDRESSES } from "../../../src/faults/addresses.ts";
import { type Fault, Faults } from "../../../src/faults/faults.ts";
import { ForeignFaults } from "../../../src/faults/foreign-faults.ts";
import type { PlacedStation } from "../../../src/policy/stations.ts";
import type { Selector } from "../../../src/records/policies.ts";

const ALONE: OtherHosts = { self: "alone", whyUnreachable: () => "it is alone", connect: () => Promise.reject(new Error("it is alone")) };

export class FaultyHost {
  readonly faults: Faults;
  /** For other hosts. */
  readonly foreign: ForeignFaults;

  constructor() {
    const stats = async (): Promise<DatapathStats> => ({ drops: [] }) as unknown as DatapathStats;
    this.faults = new Faults(
      { stats },
      () => true,
      () => {},
    );
    this.foreign = new ForeignFaults(this.faults);
  }

  /**
   * `controller`: one that has the faults among its options. `earlier`: faults that another daemon has. They are active here too, even if
   * they select nobody any more, and so couldn't start.
   */
  async follow({ faults, networks }: CnmController, earlier: readonly Fault[], others: OtherHosts = ALONE): Promise<void> {
    let { stations } = faults;
    const addresses = () => ({ ...NO_ADDRESSES, holders: networks.ends(), networks: networks.list() });
    this.faults.follow({ ...faults, stations: () => stations(), others, addresses });
    for (const request of earlier) {
      stations = () => [request.from, request.to].map(([selector], side) => selectedBy(selector!, `${side}`));
      await this.faults.accept({ id: request.id, home: "earlier", request });
    }
    stations = faults.stations;
  }

  /** Ends all faults, and their timers. */
  async end(): Promise<void> {
    const all = await this.faults.list();
    await this.faults.remove(
      all.map(({ id }) => id),
      "the test has ended",
    );
  }
}

/** Somebody whom the selector selects. `other`: a name that nobody else has. */
const selectedBy = ({ name, labels = {} }: Selector, other: string): PlacedStation => ({
  station: { isService: false, names: [other, ...(name === undefined ? [] : [name])], addresses: [], label: (key) => labels[key] ?? null },
  ...{ network: "any", endpoint: null },
});
