// What users read when a health check fails. test/nightly/service-members.test.ts has checks that succeed.
import { expect, it } from "vitest";
import { healthProbe } from "../../../src/netns/health-probe.ts";

it("a failed connection is reported without the path of the namespace", async () => {
  const path = "/var/lib/weft/netns/3f2a";
  const probe = healthProbe({
    connectTcp: async (namespace, address, port) => {
      throw new Error(`connect ${address} port ${port} in ${namespace}: ECONNREFUSED (Connection refused)`);
    },
  });
  const check = { protocol: "tcp", port: 5000, path: "", intervalMs: 1000, timeoutMs: 1000, failures: 3, successes: 2 } as const;
  await expect(probe(path, "10.1.0.6", check)).rejects.toThrow(/^connect 10\.1\.0\.6 port 5000: ECONNREFUSED \(Connection refused\)$/);
});
