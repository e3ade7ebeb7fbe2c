// The parent of a macvlan or ipvlan network, as users write it.
import type { Parent } from "./driver.ts";

/** "eth0", "eth0.100" */
export const parentText = ({ interfaceName, vid }: Parent): string => (vid === 0 ? interfaceName : `${interfaceName}.${vid}`);
