// Settings that the test machines can't run. test/nightly/docker-converting-older-compose.test.ts compares the others with real containers.
import { expect, it } from "vitest";
import type { ServiceConfig } from "../../../../src/cli/compose/config.ts";
import { settingFindings } from "../../../../src/cli/compose/differences/settings/settings.ts";
import { container } from "../../../support/converting/answers.ts";

const PLAIN = { IpcMode: "private", ShmSize: 67_108_864, LogConfig: { Type: "json-file", Config: { "max-size": "10m" } }, Runtime: "runc" };
const GPU = { driver: "nvidia", count: -1, capabilities: ["gpu"] };

function differing(service: ServiceConfig, host: object): string[] {
  const defaults = { LoggingDriver: "json-file", DefaultRuntime: "runc" };
  return settingFindings({ service, container: container("web", { host: { ...PLAIN, ...host } }), image: {}, defaults }).map(
    ({ what }) => what,
  );
}

it.each<[string, ServiceConfig, object]>([
  ["mem_limit", { mem_limit: "1048576" }, { Memory: 1_048_576, MemorySwap: 2_097_152 }],
  ["mem_limit", { deploy: { resources: { limits: { memory: "1048576" } } } as object }, { Memory: 1_048_576, MemorySwap: -1 }],
  ["cpus", { cpus: 0.3 }, { NanoCpus: 300_000_011 }],
  [
    "gpus",
    { deploy: { resources: { reservations: { devices: [GPU] } } } as object },
    { DeviceRequests: [{ Driver: "nvidia", Count: -1, Capabilities: [["gpu"]] }] },
  ],
  ["runtime", { runtime: "nvidia" }, { Runtime: "nvidia" }],
  ["privileged", { privileged: true }, { Privileged: true, SecurityOpt: ["label=disable"] }],
  ["restart", { deploy: { restart_policy: { condition: "any" } } as object }, { RestartPolicy: { Name: "always" } }],
  ["network_mode", { network_mode: "host" }, { NetworkMode: "host" }],
])("%s in %j is equal to its container, and differs if either side lacks it", (key, service, host) => {
  expect(differing(service, host)).toEqual([]);
  expect(differing(service, {})).toEqual([expect.stringContaining(`\`${key}\``)]);
  expect(differing({}, host)).toEqual([expect.stringContaining(`\`${key}\``)]);
});
