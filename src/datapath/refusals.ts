// Reads from the engine which connections from and to sandboxes with limits it has refused.
import {
  REFUSAL_ADDRESS,
  REFUSAL_DESTINATION_PORT,
  REFUSAL_IS_AUDIT,
  REFUSAL_IS_CALLER,
  REFUSAL_LENGTH,
  REFUSAL_PORT,
  REFUSAL_PROTOCOL,
} from "../../wasm/shared/abi.ts";
import { addressText, readAddress } from "./address-codec.ts";
import type { Refusal } from "./datapath-api.ts";

/** `portName` returns undefined for a port that was removed in the meantime. */
export function readRefusals(records: Uint8Array, portName: (index: number) => string | undefined): Refusal[] {
  const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
  const refusals: Refusal[] = [];
  for (let at = 0; at < records.length; at += REFUSAL_LENGTH) {
    const port = portName(view.getUint16(at + REFUSAL_PORT, true));
    if (port === undefined) continue;
    refusals.push({
      port,
      address: addressText(readAddress(view, at + REFUSAL_ADDRESS)),
      isCaller: view.getUint8(at + REFUSAL_IS_CALLER) !== 0,
      ...(view.getUint8(at + REFUSAL_IS_AUDIT) !== 0 && { isAudit: true }),
      protocol: view.getUint8(at + REFUSAL_PROTOCOL),
      destinationPort: view.getUint16(at + REFUSAL_DESTINATION_PORT, true),
    });
  }
  return refusals;
}
