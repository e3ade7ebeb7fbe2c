// Reads what distinguishes this machine from a clone of it.
import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import type { Machine } from "../base/machine.ts";
import { hostPath, IN_IMAGE, SERVES_HOST } from "../base/platform.ts";
import { readText } from "../base/read-text.ts";
import { isVirtualInterface } from "../net/own-addresses.ts";
import { type LinkInfo, native } from "../ports/native.ts";

const HASH_DIGITS = 32;
const NO_MAC = /^[0:]*$/;

/** machine-id(5) asks programs not to store the ID itself. It is "uninitialized" during the first boot. */
function hashOf(path: string): string {
  const text = readText(path)?.trim().toLowerCase() ?? "";
  return /^[0-9a-f-]{32,}$/.test(text) ? hash("sha256", `weft ${text}`).slice(0, HASH_DIGITS) : "";
}

/**
 * The MAC addresses of NICs, and of the veth that a system container has instead. Wi-Fi interfaces often get a random one for each network,
 * and programs may give theirs a fixed one, which a clone has too.
 */
export const macsOf = (links: readonly Pick<LinkInfo, "name" | "kind" | "mac">[]): string[] =>
  links.flatMap(({ name, kind, mac }) =>
    ["", "veth"].includes(kind) && !isVirtualInterface(name) && !name.startsWith("wl") && !NO_MAC.test(mac) ? mac : [],
  );

/** Describes this machine, which has these interfaces. */
export const machineWith = (links: Parameters<typeof macsOf>[0]): Machine => ({
  id: hashOf(hostPath("/etc/machine-id")),
  firmware: hashOf("/sys/class/dmi/id/product_uuid"),
  macs: macsOf(links),
});

export const thisMachine = async (): Promise<Machine> => ({
  ...machineWith(await native().links(null)),
  isContainer: IN_IMAGE && !SERVES_HOST,
});

/** Reports whether this process runs in a container of Docker, podman or Kubernetes, of any image. */
export const isInContainer = (): boolean =>
  process.env.KUBERNETES_SERVICE_HOST !== undefined || ["/.dockerenv", "/run/.containerenv"].some((marker) => existsSync(marker));
