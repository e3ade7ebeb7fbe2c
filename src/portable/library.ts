// What programs import from the package weft: a portable host in their own process, with the typed API of `connect`.

import type { Duplex } from "node:stream";
import { typedApi } from "../api/library/typed-api.ts";
import type { Weft } from "../api/library.ts";
import { invalidArgument, notFound } from "../base/errors.ts";
import { jobOwner } from "../base/jobs.ts";
import { createLogger } from "../base/log.ts";
import { refuseShortId } from "../base/references.ts";
import { Teardown } from "../daemon/teardown.ts";
import { NEUTRAL_CONTEXT } from "../tcp/context.ts";
import { printingTcpWarning } from "./api/without-tcp.ts";
import { bringUpPortable, type PortableHost } from "./bring-up.ts";
import { frameStream } from "./library/frames.ts";
import { noSocket } from "./library/no-folder.ts";
import { checkOptions, configure, type HostOptions } from "./library/options.ts";
import { OwnClient } from "./library/own-client.ts";
import type { Program, ProgramOptions } from "./library/program.ts";
import { type HostFolder, temporaryFolder } from "./library/temporary-folder.ts";
import type { Programs } from "./programs/programs.ts";

export { connect, WeftError } from "../api/library.ts";

const REMOVED =
  "was removed from the cluster, by an administrator or because it was short-lived and silent for five minutes: start a new host, or call cluster.leave() and cluster.join()";

export interface Host extends Omit<Weft, "close">, AsyncDisposable {
  /** The path of its API's socket, for `weft --socket` and for `connect`. Reading it throws if the host has no folder for it. */
  readonly socket: string;
  /** Creates a sandbox whose sockets are in this process. It ends with the host. */
  createProgram(options: ProgramOptions): Promise<Program>;
  /**
   * Returns the NIC of a virtual machine as a stream, with one Buffer for each Ethernet frame. `network` chooses among several NICs. The
   * stream replaces whatever was connected to the NIC.
   */
  openFrames(sandbox: string, network?: string): Promise<Duplex>;
  /** Stops the host. Until then, it keeps the process alive. A host without `stateDir` also leaves its cluster. */
  close(): Promise<void>;
}

async function openFrames(api: Pick<Weft, "sandbox">, { io }: PortableHost, reference: string, network?: string): Promise<Duplex> {
  const sandbox = (await api.sandbox.inspect({ sandbox: reference })).sandbox!;
  refuseShortId("sandbox", reference, sandbox);
  const { name, endpoints } = sandbox;
  const nics = endpoints.filter((one) => one.endpoint!.card && [undefined, one.network!.name, one.network!.id].includes(network));
  const choices = endpoints.map((one) => one.network!.name).join(", ") || "none";
  if (nics.length > 1) throw invalidArgument(`sandbox ${name} has several NICs: name one of its networks, which are ${choices}`);
  const channel = io.machineAt(nics[0]?.endpoint?.card?.streamPath ?? "");
  if (channel === undefined)
    throw notFound(`sandbox ${name} has no NIC${network ? ` on network ${network}` : ""}: its networks are ${choices}`);
  return frameStream(channel);
}

/** Starts a portable host in this process, and resolves when it serves. Throws WeftError. */
export async function startHost(options: HostOptions = {}): Promise<Host> {
  return await NEUTRAL_CONTEXT.run(() => start(options));
}

async function start(options: HostOptions): Promise<Host> {
  checkOptions(options);
  const state: HostFolder = options.stateDir === undefined ? await temporaryFolder() : { folder: options.stateDir, remove() {} };
  let teardown: Teardown | undefined;
  let programs: Programs | undefined;
  let closed: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    await teardown?.run();
    state.remove();
    programs?.destroySockets();
  };
  const close = (): Promise<void> => {
    closed ??= stop();
    return closed;
  };
  try {
    const config = configure(options, state.folder);
    // A host whose settings name its addresses is meant to be reached there, so it needs the standard ports.
    const hasFreePorts = config.underlayAddresses.length === 0;
    const to = { write: (line: string) => process.stderr.write(line) };
    const log = createLogger({ level: config.log.level, format: config.log.format ?? undefined, to });
    teardown = new Teardown(log);
    const isShortLived = options.stateDir === undefined;
    const whyNoFolder = state.whyMissing;
    if (whyNoFolder !== undefined && options.settings?.socket !== undefined) throw noSocket(whyNoFolder);
    const startup = { config, log, teardown, hasFreePorts, isShortLived, whyNoFolder, stopping: () => closed !== undefined };
    const host = await jobOwner.run(startup, () => bringUpPortable(startup));
    // Nothing is logged by default, and the program would only see that its connections fail.
    host.cluster.onRemoved = () => process.emitWarning(`host ${config.nodeName} ${REMOVED}`, "WeftWarning");
    const client = jobOwner.run(startup, () => new OwnClient(host.handlers, log));
    teardown.push("the program's calls", () => client.close());
    const api = typedApi(client);
    programs = host.programs;
    teardown.push("programs", () => host.programs.removeAll());
    const started: Host = {
      ...api,
      network: printingTcpWarning(api.network),
      socket: config.socket,
      createProgram: (wanted) => host.programs.create(api, wanted),
      openFrames: (sandbox, network) => openFrames(api, host, sandbox, network),
      close,
      [Symbol.asyncDispose]: close,
    };
    if (whyNoFolder === undefined) return started;
    const refuse = (): never => {
      throw noSocket(whyNoFolder);
    };
    // A spread would read an enumerable property.
    return Object.defineProperty(started, "socket", { get: refuse, enumerable: false });
  } catch (error) {
    await close();
    throw error;
  }
}
