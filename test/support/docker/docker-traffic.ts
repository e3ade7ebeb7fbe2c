// The connections between Docker's containers and everything outside their networks, for the tests of outages and upgrades. A talker
// (talker.ts) is the server and the client in each namespace, so the containers only sleep.

import { Host, type Lab } from "../hosts.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../oracle/machine.ts";
import { type Failure, TALKER_PORT, Talker } from "../traffic/talker.ts";
import type { DockerHost } from "./docker-hosts.ts";

/** Connections by their names, such as "web: inbound IPv6". */
export type Routes = Readonly<Record<string, readonly [from: Host, address: string, port: number]>>;
/** Why connections failed, by their names. */
export type Failures = Record<string, string>;

export class DockerTraffic {
  readonly host: Host;
  readonly outside: Host;
  readonly #docker: DockerHost;
  readonly #talker: Talker;

  private constructor(lab: Lab, docker: DockerHost) {
    const { machine } = docker;
    this.#docker = docker;
    this.host = new Host(machine.lab.namespacePath(machine.short));
    this.outside = new Host(machine.lab.namespacePath(`${machine.short}-out`));
    this.#talker = new Talker(lab, this.outside);
  }

  /** The lab ends the talker. */
  static async start(lab: Lab, docker: DockerHost): Promise<DockerTraffic> {
    const traffic = new DockerTraffic(lab, docker);
    await traffic.#serve(traffic.outside);
    return traffic;
  }

  async #serve(host: Host): Promise<Host> {
    const failure = await this.#talker.serve(host);
    if (failure !== null) throw new Error(`cannot listen in ${host.path}: ${failure}`);
    return host;
  }

  /** Starts a server on TALKER_PORT in a container, and returns its namespace. Call it again after a restart. */
  async serveIn(container: string): Promise<Host> {
    const pid = await this.#docker.command("inspect", "--format", "{{.State.Pid}}", container);
    return await this.#serve(new Host(`/proc/${this.#docker.machine.init}/root/proc/${pid}/ns/net`));
  }

  /** To a port of the host. docker-proxy relays the client on loopback, and the IPv6 client unless Docker would translate it. */
  inbound(name: string, port: number): Routes {
    return {
      [`${name}: inbound IPv4`]: [this.outside, HOST_ADDRESS, port],
      [`${name}: inbound IPv6`]: [this.outside, HOST_ADDRESS6, port],
      [`${name}: from loopback`]: [this.host, "127.0.0.1", port],
    };
  }

  outbound(name: string, container: Host, hasIpv6: boolean): Routes {
    return {
      [`${name}: outbound IPv4`]: [container, OUTSIDE_ADDRESS, TALKER_PORT],
      ...(hasIpv6 && { [`${name}: outbound IPv6`]: [container, OUTSIDE_ADDRESS6, TALKER_PORT] }),
    };
  }

  /** Opens a connection on each route, exchanges a message, and closes it. */
  call(routes: Routes, waitS?: number): Promise<Failures> {
    return failuresOf(routes, (name) => this.#talker.call(...routes[name]!, waitS));
  }

  /** Opens connections that stay busy. */
  talk(routes: Routes): Promise<Failures> {
    return failuresOf(routes, (name) => this.#talker.talk(name, ...routes[name]!));
  }

  /** Checks the connections that `talk` has opened. */
  goOn(routes: Routes): Promise<Failures> {
    return failuresOf(routes, (name) => this.#talker.goesOn(name));
  }
}

async function failuresOf(routes: Routes, attempt: (name: string) => Promise<Failure>): Promise<Failures> {
  const outcomes = await Promise.all(Object.keys(routes).map(async (name) => [name, await attempt(name)] as const));
  return Object.fromEntries(outcomes.flatMap(([name, failure]) => (failure === null ? [] : [[name, failure]])));
}
