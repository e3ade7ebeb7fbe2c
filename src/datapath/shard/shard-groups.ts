// A shard's part in multicast snooping: it copies out what the engine has heard, and writes where groups are wanted.
import {
  HEARD_DOMAIN,
  HEARD_FRAME_LENGTH,
  HEARD_IPV6,
  HEARD_KIND,
  HEARD_LENGTH,
  HEARD_MESSAGE,
  HEARD_ROUTER,
  HEARD_SILENT,
  HEARD_STATION,
} from "../../../wasm/shared/abi.ts";
import { GROUP_LOG } from "../../../wasm/shared/layout.ts";
import type { EngineExports } from "../engine.ts";
import type { Views } from "../memory.ts";
import type { GroupChanges, Heard } from "../messages.ts";

/**
 * What a port or VTEP may have the main thread read in a second: a thousand reports of one group, or of many in a few packets. Beyond that,
 * it gets all groups, which harms nobody else.
 */
const BYTES_PER_S = 128 * 1024;
const NO_FRAME = new Uint8Array();

export class ShardGroups {
  /** By station and family. */
  readonly #bytes = new Map<number, number>();
  #sinceMs = 0;

  /** `length`: of the engine's log. */
  take({ bytes, data }: Pick<Views, "bytes" | "data">, length: number, nowMs: number): Heard[] {
    if (nowMs - this.#sinceMs >= 1000) {
      this.#sinceMs = nowMs;
      this.#bytes.clear();
    }
    const heard: Heard[] = [];
    for (let at = GROUP_LOG; at < GROUP_LOG + length;) {
      const [domain, station] = [data.getUint16(at + HEARD_DOMAIN, true), data.getUint16(at + HEARD_STATION, true)];
      const [kind, isIpv6] = [data.getUint8(at + HEARD_KIND), data.getUint8(at + HEARD_IPV6) !== 0];
      const [from, frameLength] = [at + HEARD_LENGTH, data.getUint32(at + HEARD_FRAME_LENGTH, true)];
      at = from + ((frameLength + 3) & ~3);
      const key = (domain << 14) | (station << 1) | Number(isIpv6);
      const before = this.#bytes.get(key) ?? 0;
      const isLimited = kind === HEARD_MESSAGE || kind === HEARD_ROUTER;
      if (isLimited ? before > BYTES_PER_S : kind === HEARD_SILENT && before > 0) continue;
      const after = before + Math.max(frameLength, 64);
      this.#bytes.set(key, after);
      if (isLimited && after > BYTES_PER_S) heard.push({ domain, station, isIpv6, kind: HEARD_ROUTER, frame: NO_FRAME });
      else heard.push({ domain, station, isIpv6, kind, frame: bytes.slice(from, from + frameLength) });
    }
    return heard;
  }
}

export function changeGroups(engine: EngineExports, { keys, snooped }: GroupChanges): void {
  for (let at = 0; at < keys.length; at += 3) engine.groupSet(keys[at]!, keys[at + 1]!, keys[at + 2]!);
  for (const [domain, isIpv6] of snooped) engine.groupsSnoop(domain, isIpv6);
}
