// Finds out which published TCP ports answer. It connects, but sends nothing, so it needn't know the protocol.
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import type { Container } from "../compose/docker.ts";

/** A published port, in the terms that stay the same when Docker chooses another number for the host. */
export interface Port {
  /** The container's: "80/tcp". */
  readonly port: string;
  /** The place among that port's bindings. */
  readonly binding: number;
  /** The host's. */
  readonly address: string;
}

const CONNECT_MS = 3000;
/** docker-proxy accepts each connection, and closes it at once if the container refuses. */
const STAYS_OPEN_MS = 1000;
/** Ranges can have thousands. */
const PORTS_MAX = 20;
const OF_CONTAINERS = /^(br-|docker|veth|wf|weft)/;

/** Loopback and other addresses take different paths to a container. */
function ownAddresses(): string[] {
  const all = Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) => (OF_CONTAINERS.test(name) ? [] : addresses));
  const outer = ["IPv4", "IPv6"].flatMap(
    (wanted) => all.find(({ family, internal, scopeid }) => family === wanted && !internal && !scopeid) ?? [],
  );
  return ["127.0.0.1", ...outer.map(({ address }) => address)];
}

/** Null: Docker chooses it, and doesn't show it, as on networks with `weft.gateway`. */
export function hostPortOf({ HostConfig, NetworkSettings }: Container, { port, binding, address }: Port): number | null {
  const { HostPort: asked = "" } = HostConfig.PortBindings?.[port]?.[binding] ?? {};
  if (/^[1-9]\d*$/.test(asked)) return Number(asked);
  const shown = NetworkSettings.Ports?.[port]?.find(({ HostIp }) => [address, address.includes(":") ? "::" : "0.0.0.0"].includes(HostIp));
  return shown === undefined ? null : Number(shown.HostPort);
}

export function answers(address: string, port: number): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect({ host: address, port, timeout: CONNECT_MS });
    const end = (isAnswer: boolean): void => {
      done(isAnswer);
      socket.destroy();
    };
    socket.on("connect", () => socket.setTimeout(STAYS_OPEN_MS));
    socket.on("timeout", () => end(!socket.connecting));
    socket.on("data", () => end(true));
    socket.on("error", () => end(false));
    socket.on("close", () => end(false));
  });
}

export async function answeringPorts(container: Container): Promise<Port[]> {
  const published = Object.entries(container.HostConfig.PortBindings ?? {}).filter(([port]) => port.endsWith("/tcp"));
  // For a container with only IPv6 on Weft, docker-proxy holds IPv4 connections open that lead nowhere.
  const hasIpv4 = Object.values(container.NetworkSettings.Networks ?? {}).some(({ IPAddress }) => IPAddress);
  const ports = published.slice(0, PORTS_MAX).flatMap(([port, bindings]) =>
    (bindings ?? []).flatMap(({ HostIp }, binding) => {
      const addresses = ["", "0.0.0.0", "::"].includes(HostIp) ? ownAddresses() : [HostIp];
      return addresses.filter((address) => hasIpv4 || address.includes(":")).map((address) => ({ port, binding, address }));
    }),
  );
  const results = await Promise.all(
    ports.map((one) => {
      const number = hostPortOf(container, one);
      return number !== null && answers(one.address, number);
    }),
  );
  return ports.filter((_, at) => results[at]);
}
