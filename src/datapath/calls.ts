// Reads from the engine who waits for a sleeping service (wasm/state/held.ts), and sends such clients away.
import { CALL_CLIENT, CALL_DOMAIN, CALL_LENGTH, CALL_PORT, CALL_PROTOCOL, CALL_VIP } from "../../wasm/shared/abi.ts";
import { addressBytes, addressText, readAddress } from "./address-codec.ts";
import type { DatapathState } from "./datapath-state.ts";
import { DOMAIN_INDEXES } from "./tables/domains.ts";

/** A client whose first packet waits for a member of a service. */
export interface Call {
  readonly domain: string;
  readonly vip: string;
  readonly client: string;
  /** IP protocol number. */
  readonly protocol: number;
  /** The VIP's. */
  readonly port: number;
}

export class Calls {
  readonly #state: DatapathState;
  /** The calls that came while the daemon was starting. */
  readonly #early: Call[] = [];
  #listener = (call: Call): void => void this.#early.push(call);

  constructor(state: DatapathState) {
    this.#state = state;
  }

  /** `listener` hears of each waiting client at once, and then at most once a second for each port that it calls. */
  listen(listener: (call: Call) => void): void {
    this.#listener = listener;
    for (const call of this.#early.splice(0)) listener(call);
  }

  take(records: Uint8Array): void {
    const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
    for (let at = 0; at < records.length; at += CALL_LENGTH) {
      const domain = this.#state.names.domain(view.getUint16(at + CALL_DOMAIN, true));
      if (domain === undefined) continue; // it was removed in the meantime
      const [vip, client] = [addressText(readAddress(view, at + CALL_VIP)), addressText(readAddress(view, at + CALL_CLIENT))];
      this.#listener({ domain, vip, client, protocol: view.getUint8(at + CALL_PROTOCOL), port: view.getUint16(at + CALL_PORT) });
    }
  }

  /** Refuses the packets with which the client waits at the VIP. */
  async dismiss({ domain, vip, client }: Call): Promise<void> {
    const index = this.#state.rows.indexes.of(DOMAIN_INDEXES).indexOf(domain);
    if (index === undefined) return;
    const addresses = Uint8Array.of(...addressBytes(vip), ...addressBytes(client));
    await this.#state.firstShard.client.request({ kind: "dismiss", domain: index, addresses });
  }
}
