// Reads the hardware clock (RTC), for src/keys/time-jumps.ts. Unlike /dev/rtc0, sysfs doesn't lock out hwclock and chrony.
import { readFile } from "node:fs/promises";

/** Returns milliseconds since 1970. Null: the host has no RTC, or it can't be read. */
export async function readRtc(): Promise<number | null> {
  const text = await readFile("/sys/class/rtc/rtc0/since_epoch", "utf8").catch(() => "");
  return /^\d+\n$/.test(text) ? Number(text) * 1000 : null;
}
