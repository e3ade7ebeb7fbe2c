// Published ports in Docker's forms: for tables, for `inspect`, and for the command `weft port`. The daemon reports where they can be
// reached.
import type { Command } from "commander";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { notFound } from "../base/errors.ts";
import { bracketed } from "../net/text.ts";
import { addCommand } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun } from "./session.ts";

interface Binding {
  /** "80/tcp" */
  readonly key: string;
  readonly HostIp: string;
  readonly HostPort: string;
}

type Published = Pick<Sandbox__Output, "ports">;

/** Consecutive host ports at one address, and the sandbox's ports that they lead to. */
interface Span {
  readonly to: string;
  readonly port: number;
  readonly first: number;
  count: number;
  readonly protocol: string;
}

const range = (from: number, count: number): string => (count === 1 ? `${from}` : `${from}-${from + count - 1}`);
const spanText = ({ to, port, first, count, protocol }: Span): string => `${to}:${range(port, count)}->${range(first, count)}/${protocol}`;

/** Returns an entry for each port and address. */
export function bindings({ ports }: Published): Binding[] {
  return ports.flatMap(({ port: first, count, protocol, places }) =>
    Array.from({ length: count }, (_, n) => n).flatMap((n) =>
      places.map(({ address, port }) => ({ key: `${first + n}/${protocol}`, HostIp: address, HostPort: String(port + n) })),
    ),
  );
}

/** Docker's NetworkSettings.Ports, where exposed ports that aren't published have null. */
export function portBindings(
  sandbox: Pick<Sandbox__Output, "ports" | "exposed">,
): Record<string, { HostIp: string; HostPort: string }[] | null> {
  const map: Record<string, { HostIp: string; HostPort: string }[] | null> = {};
  for (const { protocol, portFirst, portLast } of sandbox.exposed) {
    for (let port = portFirst; port <= portLast; port++) map[`${port}/${protocol}`] = null;
  }
  for (const { key, HostIp, HostPort } of bindings(sandbox)) {
    map[key] = [...(map[key] ?? []), { HostIp, HostPort }];
  }
  return map;
}

/** Docker's Config.ExposedPorts: the ports that the sandbox serves, published or not. */
export function exposedPorts({ ports, exposed }: Pick<Sandbox__Output, "ports" | "exposed">): Record<string, object> {
  const ranges = [
    ...exposed.map(({ protocol, portFirst, portLast }) => ({ protocol, port: portFirst, count: portLast - portFirst + 1 })),
    ...ports,
  ];
  const keys = ranges.flatMap(({ protocol, port, count }) => Array.from({ length: count }, (_, n) => `${port + n}/${protocol}`));
  return Object.fromEntries(keys.map((key) => [key, {}]));
}

/** Docker's HostConfig.PortBindings: the requested host ports, even if no network currently publishes them. */
export function requestedBindings({ ports }: Published): Record<string, { HostIp: string; HostPort: string }[]> {
  const map: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const { port, count, protocol, hostAddress, hostPort } of ports) {
    for (let n = 0; n < count; n++) {
      const key = `${port + n}/${protocol}`;
      map[key] = [...(map[key] ?? []), { HostIp: hostAddress, HostPort: hostPort === 0 ? "" : String(hostPort + n) }];
    }
  }
  return map;
}

/** Returns the text for tables, "0.0.0.0:8080->80/tcp". Consecutive ports are shown as a range. */
export function portsText({ ports }: Published): string {
  const spans: Span[] = [];
  const last = new Map<string, (typeof spans)[number]>();
  for (const { port: first, count, protocol, places } of ports) {
    for (const { address, port } of places) {
      const key = `${address}/${protocol}`;
      const before = last.get(key);
      if (before !== undefined && before.first + before.count === first && before.port + before.count === port) {
        before.count += count;
      } else {
        const span = { to: bracketed(address), port, first, count, protocol };
        last.set(key, span);
        spans.push(span);
      }
    }
  }
  return spans.map(spanText).join(", ");
}

const ALL_ADDRESSES = ["0.0.0.0", "::"];

/** Docker's text for services, "*:8080->80/tcp", in the order of the host ports. A port open at all host addresses is listed once. */
export function briefPorts({ ports }: Published): string {
  const brief = ports.map((port) => {
    const open = port.places.find(({ address }) => ALL_ADDRESSES.includes(address));
    return open === undefined ? port : { ...port, places: [{ address: "*", port: open.port }] };
  });
  const hostPort = ({ places }: Published["ports"][number]): number => places[0]?.port ?? 0;
  return portsText({ ports: brief.sort((a, b) => hostPort(a) - hostPort(b)) });
}

const PORT = /^\d{1,5}(\/(tcp|udp|sctp))?$/i;

export function register(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "port <sandbox> [port]",
    summary: "List the port mappings of a sandbox, or of one of its ports",
    examples: ["weft port web", "weft port web 80", "weft port web 53/udp", "weft port --format '{{.HostIp}} {{.HostPort}}' web 80"],
    async run(session, [reference, port]) {
      if (port !== undefined && !PORT.test(port))
        throw new UsageError(`invalid port (${port}): write a number, or a number with its protocol: 80/tcp`);
      const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference! });
      const wanted = port === undefined || port.includes("/") ? port?.toLowerCase() : `${port}/tcp`;
      const found = bindings(sandbox!).filter(({ key }) => wanted === undefined || key === wanted);
      if (port !== undefined && found.length === 0) throw notFound(`No public port '${port}' published for ${sandbox!.name}`);
      if (session.format !== "table") {
        const rows = found.map(({ key, HostIp, HostPort }) => ({ Port: key, HostIp, HostPort }));
        return session.printList(rows, { header: [], id: ({ Port }) => Port, cells: () => [] });
      }
      for (const { key, HostIp, HostPort } of found) {
        session.print(`${port === undefined ? `${key} -> ` : ""}${bracketed(HostIp)}:${HostPort}\n`);
      }
      // Scripts read the list, so these go to stderr.
      for (const { code, message } of sandbox!.diagnostics) if (code === "port-restricted") session.report(`note: ${message}`);
    },
  });
}
