// Tells the controller which Compose containers Docker has, including stopped ones (src/projects/claim.ts). Events only cause a new list,
// because Docker may drop them. Without a complete list, the controller keeps what it has.
import { setTimeout as wait } from "node:timers/promises";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { race } from "../../base/waiting.ts";
import type { ListedContainer } from "../../projects/claim.ts";
import { isOneOff, type Labels } from "../../projects/labels.ts";
import { composeNamesOf, PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import type { Listed } from "../mirror/answers.ts";
import { PROMPT_MS } from "../mirror/api.ts";

const PAUSE_MS = 200;

export class ProjectList {
  readonly #options: DockerContext;
  readonly #lists: Job;
  /** Counts the containers that Docker has created. A list that was asked for before one of them lacks it. */
  #created = 0;

  constructor(options: DockerContext) {
    this.#options = options;
    // The next event or search asks again.
    this.#lists = job("docker-projects", () => this.#read(), { pauseMs: PAUSE_MS, failed: ignore });
  }

  /** Call this from time to time, and when Docker's events begin to arrive. */
  refresh(): void {
    this.#lists.cause();
  }

  /** Call this with each event of a container. */
  happened(action: string): void {
    if (action === "create") {
      this.#created++;
      this.#options.host.projects.noteListed(null);
    }
    if (["create", "start", "destroy"].includes(action)) this.refresh();
  }

  /** The labels of the project's containers. Empty if Docker doesn't answer, as while it restores its containers. */
  async labelsOf(project: string): Promise<Labels[]> {
    const listed = await race([this.#list(`${PROJECT_LABEL}=${project}`).catch(() => []), wait(PROMPT_MS, [], { ref: false })]);
    return listed.map(({ Labels }) => Labels ?? {});
  }

  end(): Promise<void> {
    return this.#lists.end();
  }

  async #list(label: string): Promise<Listed[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
    const listed = await this.#options.api.get<Listed[]>(`/containers/json?all=1&filters=${filters}`);
    return listed.filter(({ Labels }) => !isOneOff({ labels: Labels ?? {} }));
  }

  async #read(): Promise<void> {
    const { host, records, isDockerRunning, networkName } = this.#options;
    if (!isDockerRunning() || (records.networks.size === 0 && host.projects.list().length === 0)) return;
    const created = this.#created;
    const listed = await this.#list(PROJECT_LABEL);
    // Docker only notes a network's id when the container starts.
    const ids = new Map(Array.from(records.networks.keys(), (id) => [networkName(id), id]));
    const containers = listed.flatMap(({ Labels, NetworkSettings }): ListedContainer | [] => {
      const names = composeNamesOf({ engine: "docker", labels: Labels ?? {} });
      const networks = Object.entries(NetworkSettings?.Networks ?? {}).flatMap(
        ([name, { NetworkID }]) => records.network(NetworkID || (ids.get(name) ?? ""))?.network || [],
      );
      return names === null ? [] : { ...names, networks };
    });
    if (created === this.#created) host.projects.noteListed(containers);
  }
}
