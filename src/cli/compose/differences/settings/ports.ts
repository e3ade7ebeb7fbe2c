// The rows for a service's ports and links.
import type { PortConfig, ServiceConfig } from "../../config.ts";
import type { Container } from "../../docker.ts";
import type { Finding } from "../finding.ts";
import { type Row, type Rows, setOf, textsOf } from "./row.ts";

const isAllAddresses = (address = ""): boolean => ["", "0.0.0.0", "::"].includes(address);
const portText = (address: string, published: unknown, target: string): string =>
  [address === "0.0.0.0" ? "" : address, String(published || ""), target].filter((part) => part !== "").join(":");
const portsOf = ({ ports = [] }: ServiceConfig): PortConfig[] => ports.filter((one) => typeof one !== "string");
const targetOf = ({ target, protocol = "tcp" }: PortConfig): string => `${target}/${protocol}`;

const ports: Row = ({ service, container }) => {
  const bindings = Object.entries(container.HostConfig.PortBindings ?? {});
  return {
    inFiles: setOf(portsOf(service).map((one) => portText(one.host_ip ?? "", one.published, targetOf(one)))),
    running: setOf(bindings.flatMap(([target, all]) => (all ?? []).map(({ HostIp, HostPort }) => portText(HostIp, HostPort, target)))),
  };
};

/** Versions differ in whether they expand a range. */
function exposed(entries: readonly string[]): string[] {
  const single = entries.flatMap((entry) => {
    const [range = "", protocol = "tcp"] = entry.split("/");
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, at) => `${first + at}/${protocol}`);
  });
  return setOf(single);
}

const expose: Row = ({ service, container, image }) => {
  const others = exposed([...Object.keys(image.ExposedPorts ?? {}), ...Object.keys(container.HostConfig.PortBindings ?? {})]);
  const own = (entries: readonly string[]): string[] => exposed(entries).filter((one) => !others.includes(one));
  return { inFiles: own(textsOf(service.expose)), running: own(Object.keys(container.Config.ExposedPorts ?? {})) };
};

/** Compose adds several aliases for each link, so only those in the files are looked for. */
const links: Row = ({ service, container }) => {
  const aliasOf = (link: string): string => link.split(":").at(-1)!;
  const inFiles = setOf([...textsOf(service.links), ...textsOf(service.external_links)].map(aliasOf));
  const running = setOf(Object.values(container.NetworkSettings.Networks ?? {}).flatMap(({ Links }) => (Links ?? []).map(aliasOf)));
  return { inFiles, running: inFiles.length === 0 ? running : running.filter((one) => inFiles.includes(one)) };
};

export const PORT_ROWS: Rows = Object.entries({ ports, expose, links });

/** The address of a port often comes from a variable, whose default is all addresses. */
export function openedPorts(service: ServiceConfig, container: Container): Finding[] {
  return portsOf(service).flatMap((port): Finding[] => {
    const bindings = container.HostConfig.PortBindings?.[targetOf(port)] ?? [];
    if (!isAllAddresses(port.host_ip) || bindings.length === 0 || bindings.some(({ HostIp }) => isAllAddresses(HostIp))) return [];
    return [
      { kind: "loss", what: `it publishes port ${port.target} only on ${bindings[0]!.HostIp}, but the files now give all addresses` },
    ];
  });
}
