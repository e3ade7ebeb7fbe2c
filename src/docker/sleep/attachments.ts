// Tracks which of Docker's containers have an attached client: `docker compose up` or `docker run` in the foreground, or `docker start -a`.
// Such a client exits when the container stops, and its systemd unit then often removes the project.
//
// Docker only tells of an attachment in an event, so that is stored. It has no event for a client that exits. So the processes that may be
// the client are stored too, and the attachment ends with the last of them, or when somebody stops the container. Compose stays attached
// while a restart policy starts the container again. Any other program's attachment, such as a panel's, ends with the container's run.
import { readdirSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { orNull } from "../../base/errors.ts";
import { statField } from "../../base/proc-stat.ts";
import type { ProcessId } from "../../records/records.ts";
import type { DockerContext } from "../host.ts";
import { type DockerEvent, filters, ifRefused } from "../mirror/api.ts";

const EVENTS = filters({ type: ["container"], event: ["attach", "die", "stop"] });
const CLIENT_PROGRAMS = ["docker", "docker-compose"];
/** `docker system dial-stdio` relays a client that comes over SSH. */
const ATTACHING_COMMANDS = ["up", "run", "start", "attach", "dial-stdio"];

/** Empty: the process has ended. */
const procFile = (pid: number, file: string): string => orNull(() => readFileSync(`/proc/${pid}/${file}`, "utf8")) ?? "";

const startOf = (pid: number): number => Number(statField(procFile(pid, "stat"), 22));

/** A zombie has no command line. */
function mayAttach(pid: number): boolean {
  const program = procFile(pid, "comm").trim();
  // Compose 1 is a script, which a wrapper may pass to Python.
  const isPython = program.startsWith("python");
  if (!isPython && !CLIENT_PROGRAMS.includes(program)) return false;
  const words = procFile(pid, "cmdline").split("\0");
  if (isPython && !words.some((word) => basename(word) === "docker-compose")) return false;
  return words.some((word) => ATTACHING_COMMANDS.includes(word));
}

const allPids = (): number[] => readdirSync("/proc").map(Number).filter(Number.isInteger);

function possibleClients(pids: readonly number[]): ProcessId[] {
  const clients = pids.filter(mayAttach).map((pid) => ({ pid, start: startOf(pid) }));
  return clients.filter(({ start }) => Number.isInteger(start));
}

export class Attachments {
  readonly #context: Pick<DockerContext, "docker" | "records">;
  readonly #listPids: () => readonly number[];
  /** Null: Docker's earlier events have yet to be read. */
  #caughtUp: Promise<void> | null = null;

  constructor(context: Pick<DockerContext, "docker" | "records">, listPids: () => readonly number[] = allPids) {
    this.#context = context;
    this.#listPids = listPids;
  }

  /** Reports whether a client is attached to the container. */
  has(container: string): boolean {
    const clients = this.#context.records.attachments.get(container)?.clients;
    if (clients === undefined) return false;
    return clients.length === 0 || clients.some(({ pid, start }) => startOf(pid) === start && mayAttach(pid));
  }

  /** Call this for each of Docker's events. */
  async happened({ Action, Actor: { ID }, timeNano = 0 }: DockerEvent): Promise<void> {
    const { records } = this.#context;
    const before = records.attachments.get(ID);
    if (before !== undefined && timeNano <= before.timeNano) return;
    const isOtherProgram = before?.clients.length === 0;
    if (Action === "attach")
      await records.setAttachment(ID, { timeNano, clients: isOtherProgram ? [] : possibleClients(this.#listPids()) });
    else if (before !== undefined && (Action === "stop" || (Action === "die" && isOtherProgram))) await records.setAttachment(ID, null);
  }

  /** Resolves when the events that Weft has missed are read. Docker remembers the last 256. `hasMissedMore`: since the last call. */
  catchUp(hasMissedMore = false): Promise<void> {
    if (hasMissedMore) this.#caughtUp = null;
    this.#caughtUp ??= this.#readEarlier().catch((error: Error) => {
      this.#caughtUp = null;
      throw error;
    });
    return this.#caughtUp;
  }

  async #readEarlier(): Promise<void> {
    const last = new Map<string, DockerEvent>();
    const query = `since=1&until=${(Date.now() / 1000).toFixed(3)}&${EVENTS}`;
    await this.#context.docker.api.events(query, (event) => last.set(event.Actor.ID, event)).catch(ifRefused);
    await Promise.all(Array.from(last.values(), (event) => this.happened(event)));
  }
}
