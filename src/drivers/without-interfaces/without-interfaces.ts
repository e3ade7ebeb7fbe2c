// Drivers whose sandboxes get no interface, IP address or MAC address: "host", where a sandbox uses the host's network stack, and "null",
// where it only has a loopback interface. They declare nothing to the data path.
import { z } from "zod";
import { forbidden } from "../../base/errors.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { Driver, DriverHost, DriverState, Join, NetworkDraft } from "../driver.ts";

abstract class DriverWithoutInterfaces implements Driver {
  abstract readonly name: string;
  abstract readonly stack: Driver["stack"];
  /** The name of the driver's network, which the daemon creates. */
  protected abstract readonly network: string;
  readonly stateSchema = z.object({});
  readonly scope = "local";
  readonly addressSpace = null;
  readonly joinsHost = (): boolean => false;
  readonly hasPeers = false;

  readOptions(): object {
    return {};
  }

  async createNetwork(_: NetworkDraft, { networks }: DriverHost): Promise<DriverState> {
    if (networks.some(({ driver, configOnly }) => driver === this.name && !configOnly)) {
      throw forbidden(`only one instance of "${this.name}" network is allowed: use --network ${this.network} for what should run there`);
    }
    return {};
  }

  declareNetwork(): Declaration {
    return {};
  }

  hostInterfaces(): [] {
    return [];
  }

  createEndpoint(): { mac: null; driverState: DriverState } {
    return { mac: null, driverState: {} };
  }

  join(): Join {
    return { interfacePrefix: null, mtuBytes: 0, announcing: { times: 0, intervalMs: 0 }, gatewayIpv4: null, gatewayIpv6: null };
  }

  declareEndpoint(): Declaration {
    return {};
  }
}

export class HostDriver extends DriverWithoutInterfaces {
  override readonly name = "host";
  override readonly stack = "host";
  protected override readonly network = "host";
}

/** Docker's driver "null". As in Docker, configuration-only networks have it too, because they are never applied to the host. */
export class NullDriver extends DriverWithoutInterfaces {
  override readonly name = "null";
  override readonly stack = "loopback";
  protected override readonly network = "none";

  override async createNetwork(draft: NetworkDraft, host: DriverHost): Promise<DriverState> {
    return draft.configOnly ? {} : super.createNetwork(draft, host);
  }
}
