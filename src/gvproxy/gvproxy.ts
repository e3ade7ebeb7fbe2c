// `weft gvproxy` replaces gvproxy, which gives a virtual machine a network without root: podman machine and others start it, and use its
// API. It is a complete daemon in its own namespaces (bin/gvproxy), so several can run, each with the addresses that its machine expects:
//
//   machine ─ socket ─ network `gvproxy` ─ gateway ─ pasta ─ the host's network          network.ts: network, machines, DHCP, host address
//                                             │
//                ports and sockets of the host ─ weft-shim outside                       forwards.ts, ssh.ts: what leads into the machine
//                                                                                        api.ts, zones.ts: what gvproxy's clients ask
//
// Everything is created with the same calls that the command line uses, which can reach this daemon with --socket like any other. Nothing
// is kept: the next start creates everything again.
import { connect } from "node:net";
import type { Duplex, Readable, Writable } from "node:stream";
import { addressInUse, WeftError } from "../base/errors.ts";
import type { ApiAddress, GvproxySettings } from "../config/gvproxy.ts";
import { type ApiOptions, GvproxyApi } from "./api.ts";
import { Forwards } from "./forwards.ts";
import type { GvproxyHost } from "./host.ts";
import { requireFree } from "./listener.ts";
import { MachineNetwork, type Surroundings } from "./network.ts";
import { Zones, zone } from "./zones.ts";

const SSH_PORT = 22;
/** The port that machines use for the API. */
const HTTP_PORT = 80;

export interface Running {
  close(): Promise<void>;
}

/** The streams of this process, for -listen-stdio. */
export interface StandardStreams {
  readonly input: Readable;
  readonly output: Writable;
  /** Called when the machine has disconnected, because no other machine can connect. */
  readonly ended: () => void;
}

/** Throws the reason if a part can't be started. `stdio`: null unless a machine uses it. */
export async function serveGvproxy(
  host: GvproxyHost,
  settings: GvproxySettings,
  surroundings: Surroundings,
  stdio: StandardStreams | null,
): Promise<Running> {
  const { gateway, machine } = settings;
  const network = await MachineNetwork.create(host, settings, surroundings);
  const known = { gateway, host: settings.host };
  const zones = new Zones([zone("containers.internal.", known), zone("docker.internal.", known)]);
  host.names.addNames(zones);
  const forwards = new Forwards(host);
  const apis: GvproxyApi[] = [];
  const framing = settings.qemuSocket === null ? "hyperkit" : "qemu";
  const serve = async (place: ApiAddress | "gateway", options: ApiOptions): Promise<void> => {
    const api = new GvproxyApi({ forwards, zones, network, log: host.log }, options);
    apis.push(api);
    if (place === "gateway") return void (await api.listen({ host: gateway, port: HTTP_PORT }));
    if ("path" in place) {
      await requireFree(place.path);
      return void (await api.listen(place));
    }
    const held = host.native.holdPort("tcp", place.address, place.port);
    host.native.leadPort(held, "127.0.0.1", await api.listen({ host: "127.0.0.1", port: 0 }));
  };
  const close = async (): Promise<void> => {
    network.close();
    await Promise.all([...apis.map((api) => api.close()), forwards.close()]);
  };
  try {
    const joined = (connection: Duplex): Promise<void> => network.connect(connection, connection, framing);
    if (settings.sshPort !== null) {
      await forwardSsh(forwards, settings.sshPort, machine);
    }
    for (const { socket, ...remote } of settings.unixForwards) await forwards.openBySsh(socket, { ...remote, address: machine });
    for (const place of settings.listen) await serve(place, { joined });
    if (settings.services !== null) await serve(settings.services, {});
    await serve("gateway", { forMachines: true });
    if (stdio !== null) void network.connect(stdio.input, stdio.output, "hyperkit").then(stdio.ended);
    if (settings.notification !== null) notify(settings.notification, host.log);
    return { close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function forwardSsh(forwards: Forwards, port: number, machine: string): Promise<void> {
  try {
    await forwards.expose({ local: `127.0.0.1:${port}`, remote: `${machine}:${SSH_PORT}`, protocol: "tcp" });
  } catch (error) {
    // The caller may not have chosen the port.
    if (error instanceof WeftError && error.code === "ADDRESS_IN_USE") {
      throw addressInUse(`${error.message}; choose another port for this machine with -ssh-port, or -1 for none`);
    }
    throw error;
  }
}

/**
 * Tells a program that machines can connect. gvproxy also reports each connection and its end, but podman treats that as a failure while it
 * starts.
 */
function notify(path: string, log: GvproxyHost["log"]): void {
  const socket = connect(path, () => socket.end(`${JSON.stringify({ notification_type: "ready" })}\n`));
  socket.on("error", ({ message }) => log.warn({ path, error: message }, "no program is listening for the notification"));
}
