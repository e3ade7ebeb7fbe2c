// The records by which the engine hands over flows to the kernel, as native reads them with each flush.
import * as abi from "../../../wasm/shared/abi.ts";
import { FAST_LOG } from "../../../wasm/shared/layout.ts";
import type { Engine } from "../engine/wasm.ts";

export interface FastFlow {
  readonly port: number;
  readonly toPort: number;
  readonly domain: number;
  readonly mtuBytes: number;
  readonly generation: number;
  readonly protocol: number;
  readonly isIpv6: boolean;
  /** Hexadecimal, as in the packet: 4, 12, 16 and 16 bytes. */
  readonly ports: string;
  readonly macs: string;
  readonly source: string;
  readonly destination: string;
  /** FAST_*: what the engine has replaced, and by what. */
  readonly change: number;
  readonly member: number;
  readonly newAddress: string;
  readonly newMacs: string;
  /** Differ from `domain` and `generation` for the routing mesh. */
  readonly vipDomain: number;
  readonly vipGeneration: number;
  readonly vni: number;
  readonly cookie: number;
  /** Whether FIN and RST pass, too. */
  readonly mayEnd: boolean;
}

/** Returns the records and empties the log, as a flush does. */
export function takeKnown({ view, bytes }: Engine): FastFlow[] {
  const count = view.getUint32(FAST_LOG, true);
  view.setUint32(FAST_LOG, 0, true);
  return Array.from({ length: count }, (_, i) => {
    const record = FAST_LOG + abi.FAST_HEADER_LENGTH + i * abi.FAST_LENGTH;
    const u16 = (field: number): number => view.getUint16(record + field, true);
    const u32 = (field: number): number => view.getUint32(record + field, true);
    const hex = (field: number, length: number): string =>
      Buffer.from(bytes.subarray(record + field, record + field + length)).toString("hex");
    return {
      port: u16(abi.FAST_PORT),
      toPort: u16(abi.FAST_TO_PORT),
      domain: u16(abi.FAST_DOMAIN),
      mtuBytes: u16(abi.FAST_MTU),
      generation: u32(abi.FAST_GENERATION),
      protocol: u32(abi.FAST_PROTOCOL),
      isIpv6: u16(abi.FAST_IS_IPV6) === 1,
      ports: hex(abi.FAST_TRANSPORT_PORTS, 4),
      macs: hex(abi.FAST_MACS, 12),
      source: hex(abi.FAST_SOURCE, 16),
      destination: hex(abi.FAST_DESTINATION, 16),
      change: u32(abi.FAST_CHANGE),
      member: u32(abi.FAST_BACKEND),
      newAddress: hex(abi.FAST_NEW_ADDRESS, 16),
      newMacs: hex(abi.FAST_NEW_MACS, 12),
      vipDomain: u16(abi.FAST_VIP_DOMAIN),
      vipGeneration: u32(abi.FAST_VIP_GENERATION),
      vni: u32(abi.FAST_VNI),
      cookie: u32(abi.FAST_COOKIE),
      mayEnd: u16(abi.FAST_MAY_END) === 1,
    };
  });
}
