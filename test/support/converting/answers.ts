// Docker's answers about the project `shop`, for the unit tests of converting.
import type { Container, Network } from "../../../src/cli/compose/docker.ts";

export interface Traits {
  readonly project?: string;
  readonly networks?: readonly string[];
  readonly status?: string;
  /** Compose's, without their prefix. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly host?: Partial<Container["HostConfig"]>;
}

export function container(service: string, traits: Traits = {}): Container {
  const { project = "shop", networks = ["shop_default"], status = "running", labels, host } = traits;
  const all = { project, service, "config-hash": "1", "container-number": "1", version: "2.40.3", ...labels };
  return {
    Id: `id-${project}-${service}`,
    Name: `/${project}-${service}-1`,
    Created: "2027-01-01T00:00:00Z",
    Image: "sha256:1",
    Config: {
      Image: "nginx",
      Env: [],
      Labels: Object.fromEntries(Object.entries(all).map(([key, value]) => [`com.docker.compose.${key}`, value])),
    },
    State: { Status: status, Running: status !== "exited", ExitCode: 0, Error: "", StartedAt: "" },
    HostConfig: {
      NetworkMode: networks[0] ?? "host",
      IpcMode: "",
      PidMode: "",
      VolumesFrom: null,
      Privileged: false,
      CapAdd: null,
      PortBindings: null,
      ...host,
    },
    Mounts: [],
    NetworkSettings: { Ports: null, Networks: Object.fromEntries(networks.map((name) => [name, {}])) },
  };
}

export const network = (key: string, more: Partial<Network> = {}): Network => ({
  Id: `id-${key}`,
  Name: `shop_${key}`,
  Driver: "bridge",
  Internal: false,
  Labels: { "com.docker.compose.project": "shop", "com.docker.compose.network": key },
  IPAM: { Driver: "default", Config: [{ Subnet: "172.18.0.0/16" }] },
  ...more,
});
