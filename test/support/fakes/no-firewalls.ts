// A host without any firewall, for Docker's plugin.
import type { FirewallInspector } from "../../../src/nat/inspector.ts";

export const NO_FIREWALLS: FirewallInspector = {
  read: async () => async () => [],
  zonesOf: async () => [],
  closings: async () => [],
};
