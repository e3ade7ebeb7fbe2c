// A host with Docker, and connections between its containers, its programs and the machine outside. Each server answers with the address
// that it sees, so a test knows whether a connection works, and which way it has taken.

import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import type { Outcome } from "../oracle/machine.ts";
import type { DockerHost } from "./docker-hosts.ts";

export { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS } from "../oracle/machine.ts";

/** Places besides containers. */
export const [HOST, OUTSIDE] = ["(host)", "(outside)"];
export const PORT = 80;
/** What `call` returns without a connection. */
export const CLOSED = "closed";

const SERVER = `
import socket
server = socket.create_server(("", ${PORT}), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    client, (address, *_) = server.accept()
    with client: client.sendall(address.removeprefix("::ffff:").encode())`;
const CLIENT = `
import socket, sys
try: print(socket.create_connection((sys.argv[1], int(sys.argv[2])), 2).recv(100).decode() or "${CLOSED}", end="")
except OSError: print("${CLOSED}", end="")`;

export class DockerPaths {
  readonly #host: DockerHost;
  readonly #namespaces = new Map<string, string>();

  constructor(host: DockerHost) {
    this.#host = host;
  }

  /** Starts a container with a server. Its networks are connected before it starts: "NAME ADDRESS [OPTION...]". */
  async start(name: string, [first, ...others]: readonly string[], ...options: string[]): Promise<void> {
    const host = this.#host;
    const [network, address, ...more] = first!.split(" ") as [string, string?];
    const program = ["weft-oracle:busybox", "/bin/busybox", "sleep", "100000"];
    await host.command(
      "create",
      "--name",
      name,
      "--network",
      network,
      ...(address ? ["--ip", address] : []),
      ...more,
      ...options,
      ...program,
    );
    for (const other of others) await this.connect(name, other);
    await host.command("start", name);
    await this.serve(name);
  }

  async connect(name: string, place: string): Promise<void> {
    const [network, address, ...more] = place.split(" ") as [string, string];
    await this.#host.command("network", "connect", "--ip", address, ...more, network, name);
  }

  /** Call this again after a container has restarted. */
  async serve(place: string): Promise<void> {
    const { machine } = this.#host;
    if (place === OUTSIDE) machine.serveOutside(["python3", "-c", SERVER], "server");
    else if (place === HOST) machine.serve(["python3", "-c", SERVER], "server");
    else {
      const [path, pid] = (await this.#host.command("inspect", "-f", "{{.NetworkSettings.SandboxKey}} {{.State.Pid}}", place)).split(/\s/);
      this.#namespaces.set(place, path!);
      // In the container's PID namespace, so that it ends with the container.
      machine.serve(["nsenter", "--target", pid!, "--net", "--pid", "python3", "-c", SERVER], "server");
    }
    await eventually(`${place} listens`, async () => (await this.call(place, "127.0.0.1")) !== CLOSED);
  }

  /** Runs a program of the host in a place's network, with all capabilities. */
  async run(place: string, ...argv: string[]): Promise<string> {
    const { machine } = this.#host;
    const enter = place === HOST ? [] : ["nsenter", `--net=${this.#namespaces.get(place)}`];
    const { code, stdout, stderr } = await (place === OUTSIDE ? machine.outside(argv) : machine.do([...enter, ...argv]));
    if (code !== 0) throw new Error(`${argv.join(" ")} in ${place}: ${stderr}`);
    return stdout;
  }

  /** Returns the client's address as the server sees it, or CLOSED. */
  call(from: string, address: string, port = PORT): Promise<string> {
    return this.run(from, "python3", "-S", "-c", CLIENT, address, String(port));
  }

  /** Doesn't reject if the command fails. */
  weft(...argv: string[]): Promise<Outcome> {
    return this.#host.machine.do([`${ROOT}/bin/weft`, ...argv]);
  }

  /** The output of `weft policy explain`, whose exit code has to agree with its first word. */
  async explain(...argv: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.weft("policy", "explain", ...argv);
    if (code !== Number(stdout.startsWith("refused"))) throw new Error(`policy explain ${argv.join(" ")}: ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Waits until Weft knows these containers by their names. */
  async named(...names: string[]): Promise<void> {
    await eventually("Weft knows the names", async () => {
      const known = (await this.#host.weft("ps", "--format", "{{.Name}}")).split("\n");
      return names.every((name) => known.includes(name));
    });
  }

  /** Weft's name for one of Docker's networks. */
  async network(name: string): Promise<string> {
    return `docker-${(await this.#host.command("network", "inspect", "-f", "{{.Id}}", name)).slice(0, 12)}`;
  }

  async warnings(): Promise<string[]> {
    return Array.from((await this.#host.weft("status")).matchAll(/^warning +(.*)$/gm), ([, text]) => text!);
  }
}
