// The host's ports and sockets that lead to machines, under the names that gvproxy's clients use. TCP and UDP ports are published as by
// `weft vm create -p`. A Unix socket leads to a port, or over ssh to a socket in the machine.
import { randomBytes } from "node:crypto";
import { connect } from "node:net";
import { join } from "node:path";
import { parseAddress, tryParseAddress } from "../net/address.ts";
import { hostAddressText, PORT_MAX, type PortSpec } from "../net/port-spec.ts";
import { bareAddress } from "../net/text.ts";
import { badRequest, failed, type GvproxyHost } from "./host.ts";
import { Listener } from "./listener.ts";
import { SshTunnel } from "./ssh.ts";
import { fields, text } from "./zones.ts";

export interface Forward {
  readonly local: string;
  readonly remote: string;
  readonly protocol: string;
}

const SSH_PORT = 22;

/** Who asks: a machine may not create sockets among the user's files. */
export interface Client {
  /** The machine's address; null: a program on the host. */
  readonly machine: string | null;
}

export class Forwards {
  readonly #host: GvproxyHost;
  /** Each with a function that ends it. */
  readonly #all = new Map<string, Forward & { readonly end: () => Promise<unknown> }>();
  /** Keys of those being created. */
  readonly #coming = new Set<string>();

  constructor(host: GvproxyHost) {
    this.#host = host;
  }

  get all(): Forward[] {
    const order = (one: Forward): string => `${one.local} ${one.protocol}`;
    return [...this.#all.values()]
      .map(({ local, remote, protocol }) => ({ local, remote, protocol }))
      .sort((a, b) => (order(a) < order(b) ? -1 : 1));
  }

  /** Handles gvproxy's request. Throws a Refusal. */
  async expose(message: unknown, client: Client = { machine: null }): Promise<void> {
    const given = fields(message);
    const protocol = text(given.protocol, "protocol") || "tcp";
    const local = text(given.local, "local");
    const asked = text(given.remote, "remote");
    const isPort = protocol === "tcp" || protocol === "udp";
    if (!isPort && protocol !== "unix") throw failed(`unknown protocol ${protocol}: use tcp, udp or unix`);
    if (!isPort && client.machine !== null)
      throw badRequest("a machine can't create sockets on the host: use a socket of -listen or -services");
    // Without an address, a machine means itself.
    const remote = isPort && client.machine !== null && asked.startsWith(":") ? `${client.machine}${asked}` : asked;
    const key = `${protocol}/${local}`;
    if (this.#all.has(key) || this.#coming.has(key)) throw failed(`proxy already running for ${protocol} on ${local}: unexpose it first`);
    this.#coming.add(key);
    try {
      const end = isPort ? await this.#publish(protocol, local, remote) : await this.#openListener(local, remote);
      this.#all.set(key, { local, remote, protocol, end });
    } finally {
      this.#coming.delete(key);
    }
  }

  async unexpose(message: unknown, client: Client = { machine: null }): Promise<void> {
    const given = fields(message);
    const protocol = text(given.protocol, "protocol") || "tcp";
    if (protocol === "unix" && client.machine !== null)
      throw badRequest("a machine can't remove sockets of the host: use a socket of -listen or -services");
    const key = `${protocol}/${text(given.local, "local")}`;
    const forward = this.#all.get(key);
    if (forward === undefined) throw failed(`proxy not found: nothing is exposed as ${key}, see /services/forwarder/all`);
    this.#all.delete(key);
    await forward.end();
  }

  /** Connects a Unix socket to a socket in the machine. */
  async openBySsh(local: string, remote: Parameters<typeof sshUrl>[0]): Promise<void> {
    await this.expose({ protocol: "unix", local, remote: sshUrl(remote) });
  }

  async close(): Promise<void> {
    const listeners = [...this.#all.values()].filter(({ protocol }) => protocol === "unix");
    await Promise.all(listeners.map(({ end }) => end()));
  }

  async #publish(protocol: "tcp" | "udp", local: string, remote: string): Promise<() => Promise<unknown>> {
    const { controller } = this.#host;
    const to = place("remote", remote);
    const from = place("local", local, failed);
    const address = to.host === "" ? null : tryParseAddress(to.host);
    if (address === null) throw badRequest(`invalid remote addr ${remote}: use the machine's address and a port, as in 192.168.127.2:80`);
    const machine = controller.sandboxes
      .list()
      .find(({ endpoints }) =>
        endpoints.some(({ endpoint }) => [endpoint.ipv4, endpoint.ipv6].some((own) => own !== null && bareAddress(own) === to.host)),
      );
    if (machine === undefined) throw failed(`no machine has the address ${to.host}: see /services/dhcp/leases`);
    const { id } = machine.sandbox;
    const spec: PortSpec = {
      protocol,
      hostAddress: from.host === "" ? null : hostAddressText(parseAddress(from.host === "localhost" ? "127.0.0.1" : from.host), from.host),
      hostPorts: { first: from.port, last: from.port },
      ports: { first: to.port, last: to.port },
    };
    await controller.sandboxes.update(id, { publishAdd: [spec] });
    return () => controller.sandboxes.update(id, { publishRemove: [spec] });
  }

  async #openListener(local: string, remote: string): Promise<() => Promise<unknown>> {
    let url: URL;
    try {
      url = new URL(remote);
    } catch {
      throw failed(`failed to parse remote uri: ${remote}: use tcp://ADDRESS:PORT or ssh-tunnel://USER@ADDRESS/PATH?key=FILE`);
    }
    // For unknown schemes, URL keeps the host as it is.
    const [address, port] = [url.hostname, Number(url.port)];
    if (url.protocol === "tcp:") {
      const listener = await Listener.open(local, async () => connect({ host: address, port, allowHalfOpen: true }));
      return () => listener.close();
    }
    if (url.protocol !== "ssh-tunnel:") {
      throw failed(`remote protocol for unix forwarder is not implemented: ${url.protocol.slice(0, -1)}: use tcp or ssh-tunnel`);
    }
    const identity = url.searchParams.get("key") ?? "";
    if (identity === "") throw failed("key not provided for unix-ssh connection: add ?key=FILE");
    if (url.searchParams.has("passphrase")) throw failed("a key with a passphrase can't be used: use a key without one");
    const destination = decodeURIComponent(url.pathname);
    if (destination === "" || destination === "/") throw failed("remote uri must contain a path to a socket file");
    const inner = join(this.#host.folder, `ssh-${randomBytes(4).toString("hex")}`);
    const user = decodeURIComponent(url.username);
    const tunnel = new SshTunnel({ address, port: port || SSH_PORT, user, identity, destination }, inner, this.#host.log);
    try {
      const listener = await Listener.open(local, () => tunnel.dial());
      return async () => {
        tunnel.close();
        await listener.close();
      };
    } catch (error) {
      tunnel.close();
      throw error;
    }
  }
}

const sshUrl = ({ address, user, identity, destination }: Record<"address" | "user" | "identity" | "destination", string>): string =>
  `ssh-tunnel://${encodeURIComponent(user)}@${address}${encodeURI(destination)}?key=${encodeURIComponent(identity)}`;

/** "127.0.0.1:80", ":80" or "[::1]:80" */
function place(what: string, given: string, refuse = badRequest): { readonly host: string; readonly port: number } {
  const [, bracketed, bare, digits] = /^(?:\[([^\]]*)\]|([^:[\]]*)):(\d{1,5})$/.exec(given) ?? [];
  const port = Number(digits);
  if (digits === undefined || port < 1 || port > PORT_MAX) throw refuse(`address ${given}: ${what} must have a port, as in 127.0.0.1:8080`);
  return { host: bracketed ?? bare ?? "", port };
}
