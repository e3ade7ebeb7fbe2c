// The drivers by name. To add a driver, add a folder next to this file and a line in builtinDrivers.
import { invalidArgument } from "../base/errors.ts";
import { BridgeDriver } from "./bridge/bridge.ts";
import type { Driver, Drivers, Underlay } from "./driver.ts";
import { IpvlanDriver } from "./ipvlan/ipvlan.ts";
import { MacvlanDriver } from "./macvlan/macvlan.ts";
import { OverlayDriver } from "./overlay/overlay.ts";
import { RoutedDriver } from "./routed/routed.ts";
import { HostDriver, NullDriver } from "./without-interfaces/without-interfaces.ts";

export const builtinDrivers = (underlay: Underlay | null = null): Driver[] => [
  new BridgeDriver(),
  new OverlayDriver(underlay),
  new RoutedDriver(underlay),
  new MacvlanDriver(),
  new IpvlanDriver(),
  new HostDriver(),
  new NullDriver(),
];

/** Other names for drivers. Users confuse the driver `null` with its network `none`. */
const ALIASES: Readonly<Record<string, string>> = { none: "null" };

export class DriverRegistry implements Drivers {
  readonly #drivers: ReadonlyMap<string, Driver>;

  constructor(drivers: readonly Driver[]) {
    this.#drivers = new Map(drivers.map((driver) => [driver.name, driver]));
  }

  get(name: string): Driver {
    const driver = this.#drivers.get(ALIASES[name] ?? name);
    if (driver === undefined) {
      throw invalidArgument(`unknown network driver "${name}": this version of Weft has ${[...this.#drivers.keys()].sort().join(", ")}`);
    }
    return driver;
  }
}
