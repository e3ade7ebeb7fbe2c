// Starts weft-cni as a container runtime does, for containers that are namespaces of a lab.
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { execute, type Host, type Outcome } from "../hosts.ts";

export const CNI_PLUGIN = join(ROOT, "build/weft-cni");

export interface CniResult {
  readonly cniVersion: string;
  readonly interfaces: readonly { readonly name: string; readonly mac: string; readonly sandbox: string }[];
  readonly ips: readonly { readonly version?: string; readonly address: string; readonly gateway?: string; readonly interface: number }[];
  readonly routes: readonly { readonly dst: string; readonly gw: string }[];
  readonly dns: { readonly nameservers: readonly string[] };
}

export interface CniError {
  readonly cniVersion: string;
  readonly code: number;
  readonly msg: string;
}

/** What a runtime passes for one interface of a container. */
export interface CniCall {
  readonly id?: string;
  readonly container?: Host;
  readonly ifname?: string;
  readonly args?: string;
  /** In addition to cniVersion, name and type. */
  readonly config?: Readonly<Record<string, unknown>>;
}

export class CniRuntime {
  readonly #socket: string;

  /** `socket`: of the daemon's API. */
  constructor(socket: string) {
    this.#socket = socket;
  }

  run(command: string, { id, container, ifname = "eth0", args, config }: CniCall = {}): Promise<Outcome> {
    const variables = {
      ...{ CNI_COMMAND: command, CNI_IFNAME: ifname, CNI_PATH: join(ROOT, "build"), WEFT_SOCKET: this.#socket },
      ...(id === undefined ? {} : { CNI_CONTAINERID: id }),
      ...(container === undefined ? {} : { CNI_NETNS: container.path }),
      ...(args === undefined ? {} : { CNI_ARGS: args }),
    };
    return execute([CNI_PLUGIN], { env: variables, input: JSON.stringify({ cniVersion: "1.1.0", name: "shop", type: "weft", ...config }) });
  }

  async add(call: CniCall): Promise<CniResult> {
    const { code, stdout } = await this.run("ADD", call);
    if (code !== 0) throw new Error(stdout);
    return JSON.parse(stdout) as CniResult;
  }

  /** Returns the error of a command that is expected to fail. */
  async refused(command: string, call: CniCall): Promise<CniError> {
    const { code, stdout } = await this.run(command, call);
    if (code === 0) throw new Error(`${command} has succeeded: ${stdout}`);
    return JSON.parse(stdout) as CniError;
  }

  /** Runs a command that prints nothing on success. */
  async silent(command: string, call: CniCall = {}): Promise<void> {
    const { code, stdout } = await this.run(command, call);
    if (code !== 0 || stdout !== "") throw new Error(`${command} ended with ${code}: ${stdout}`);
  }

  async netavark(argv: readonly string[], input: object): Promise<Record<string, unknown>> {
    const { stdout } = await execute([CNI_PLUGIN, ...argv], { env: { WEFT_SOCKET: this.#socket }, input: JSON.stringify(input) });
    return stdout === "" ? {} : (JSON.parse(stdout) as Record<string, unknown>);
  }
}
