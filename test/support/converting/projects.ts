// Compose projects on a stock machine, and what Docker says of them, for the tests of `weft project convert`.
import { afterAll, afterEach, beforeAll, expect, vi } from "vitest";
import { Lab } from "../hosts.ts";
import { StockLan } from "../stock/stock-lan.ts";
import { StockMachine } from "../stock/stock-machine.ts";
import type { Suite } from "../stock/stock-systems.ts";

export async function serverWithWeft(lab: Lab, suite: Suite): Promise<StockMachine> {
  const host = await StockMachine.boot(await StockLan.start(lab), "a", { suite, hasCgroupV2: true });
  await host.installDocker();
  await host.installWeft();
  return host;
}

interface Inspected {
  readonly Id: string;
  readonly Name: string;
  readonly Image: string;
  readonly State: { readonly Running: boolean };
  readonly Config: { readonly Env: readonly string[] | null };
  readonly HostConfig: { readonly PortBindings: object | null };
  readonly Mounts: readonly { readonly Source: string; readonly Destination: string }[];
  readonly NetworkSettings: {
    readonly Networks: Readonly<Record<string, { readonly Aliases: readonly string[] | null; readonly IPAMConfig: object | null }>>;
  };
}

/** Everything about a project's containers and networks that converting must keep. `sh` runs a script on its host. */
export async function keptOf(sh: (script: string) => Promise<string>, project: string): Promise<Record<string, object>> {
  const filter = `-f label=com.docker.compose.project=${project}`;
  const text = await sh(`docker inspect $(docker ps -aq ${filter})`);
  const entries = (JSON.parse(text) as Inspected[]).map(({ Id, Name, Image, State, Config, HostConfig, Mounts, NetworkSettings }) => {
    const networks = Object.entries(NetworkSettings.Networks).map(([name, { Aliases, IPAMConfig }]) => {
      const aliases = [...new Set(Aliases)].filter((one) => one !== Id.slice(0, 12) && one !== Name.slice(1));
      const addresses = Object.entries(IPAMConfig ?? {}).filter(([, value]) => value);
      return [name, { aliases: aliases.sort(), addresses }];
    });
    const kept = {
      image: Image,
      isRunning: State.Running,
      variables: Config.Env?.toSorted(),
      ports: HostConfig.PortBindings,
      mounts: Mounts.map(({ Source, Destination }) => `${Source}:${Destination}`).sort(),
      networks: Object.fromEntries(networks),
    };
    return [Name.slice(1), kept];
  });
  const subnets = await sh(
    `docker network inspect -f '{{.Name}}{{range .IPAM.Config}} {{.Subnet}}{{end}}' host $(docker network ls -q ${filter})`,
  );
  // Docker lists a network's subnets in no fixed order.
  const networks = subnets.split("\n").map((line) => line.split(" ").sort().join(" "));
  return { ...Object.fromEntries(entries), subnets: networks.sort() };
}

/** A project in a folder of the machine's user. */
export class StockProject {
  readonly #host: StockMachine;
  readonly name: string;

  constructor(host: StockMachine, name: string) {
    this.#host = host;
    this.name = name;
  }

  /** `files`: by their names. */
  static async start(host: StockMachine, name: string, files: Record<string, string>, up = "docker compose up -d"): Promise<StockProject> {
    const project = new StockProject(host, name);
    for (const [file, text] of Object.entries(files)) await project.write(file, text);
    await project.must(up);
    return project;
  }

  write(file: string, text: string): Promise<void> {
    return this.#host.write(`${this.name}/${file}`, text);
  }

  type(line: string): ReturnType<StockMachine["type"]> {
    return this.#host.type(`cd ${this.name} && ${line}`);
  }

  must(line: string): Promise<string> {
    return this.#host.must(`cd ${this.name} && ${line}`);
  }

  kept(): Promise<Record<string, object>> {
    return keptOf((script) => this.must(script), this.name);
  }

  /** Changes whenever a container is recreated or restarted, or a file in the folder changes. */
  fingerprint(): Promise<string> {
    const containers = `$(docker ps -aq -f label=com.docker.compose.project=${this.name})`;
    return this.must(`docker inspect -f '{{.Id}} {{.State.StartedAt}} {{.State.Status}}' ${containers}; ${FILES}`);
  }

  /** The names and hashes of the files in its folder. */
  files(): Promise<string> {
    return this.must(FILES);
  }

  driver(network = "default"): Promise<string> {
    return this.must(`docker network inspect -f '{{.Driver}}' ${this.name}_${network}`);
  }

  async remove(): Promise<void> {
    const filter = `-f label=com.docker.compose.project=${this.name}`;
    await this.#host.must(`docker ps -aq ${filter} | xargs -r docker rm -fv; docker network ls -q ${filter} | xargs -r docker network rm`);
  }
}

const FILES = "find . -maxdepth 1 -type f | sort | xargs sha256sum";

export interface Projects {
  readonly host: StockMachine;
  /** Starts a project that is removed after the test. */
  start(name: string, files: Record<string, string>, up?: string): Promise<StockProject>;
}

/** Sets up a machine for the tests of a file. */
export function useProjects(suite: Suite): Projects {
  vi.setConfig({ testTimeout: 400_000, hookTimeout: 600_000 });
  const lab = new Lab();
  const started: StockProject[] = [];
  let host: StockMachine;
  beforeAll(async () => {
    host = await serverWithWeft(lab, suite);
  });
  afterEach(async () => {
    for (const one of started.splice(0).reverse()) await one.remove();
  });
  afterAll(() => lab.dispose());
  return {
    get host() {
      return host;
    },
    start(name, files, up) {
      started.push(new StockProject(host, name));
      return StockProject.start(host, name, files, up);
    },
  };
}

/** Returns what the command has said. */
export async function expectRefused(project: StockProject, line: string): Promise<string> {
  const before = await project.fingerprint();
  const { code, output } = await project.type(line);
  expect(code, output).toBe(1);
  expect(await project.fingerprint(), output).toBe(before);
  return output;
}

/** The indented commands in a message. */
export const commandsIn = (said: string): string[] => said.match(/(?<=^ {2})(sudo|docker|weft|\w+=\S+) .*/gm) ?? [];
