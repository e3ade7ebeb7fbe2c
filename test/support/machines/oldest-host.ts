// A host with the oldest kernel that Weft supports.
// @needs kernel oldest-kernel

import { expect } from "vitest";
import type { Lab } from "../hosts.ts";
import { OLDEST } from "./guest-boot.ts";
import { type GuestHost, guestHost } from "./guest-host.ts";
import { oldestKernel } from "./guest-kernel.ts";

await oldestKernel();

/** Boots the machine. */
export async function oldestHost(lab: Lab): Promise<GuestHost> {
  const guest = await guestHost(lab, OLDEST);
  expect(await guest.run("uname -r")).toContain("5.10.0-32-");
  return guest;
}
