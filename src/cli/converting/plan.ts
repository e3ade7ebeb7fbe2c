// Everything that a conversion needs, to finish or to go back. It is a file in the project's folder while the conversion runs, because
// after an interruption nothing else tells which containers were running.
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { cannotWrite, forbidden } from "../../base/errors.ts";
import { type Container, type Endpoint, nameOf, replicaOf, serviceOf, sharesNamespace } from "./docker.ts";
import { answeringPorts } from "./ports.ts";

const drivers = z.object({ driver: z.string(), ipam: z.string() });
const endpoints = z.record(z.string(), z.custom<Endpoint>());

/** A container before the conversion. */
const before = z.object({
  id: z.string(),
  name: z.string(),
  service: z.string(),
  replica: z.string(),
  /** "unsteady": it is started again, but needn't stay up, because it kept crashing or may sleep. */
  state: z.enum(["healthy", "running", "unsteady", "stopped"]),
  ports: z.array(z.object({ port: z.string(), binding: z.number(), address: z.string() })),
  /** The volumes' names by their paths. */
  volumes: z.record(z.string(), z.string()),
  sharesNamespace: z.boolean(),
  endpoints,
});

const plan = z.object({
  format: z.literal(1),
  goal: z.enum(["weft", "cluster", "bridge"]),
  /** The project's files. The last one is amended. */
  files: z.array(z.string()).min(1),
  /** That file's text: as it was, for the new drivers, and for the old ones. Null: it doesn't exist. */
  texts: z.object({ found: z.string().nullable(), to: z.string().nullable(), from: z.string().nullable() }),
  /** A hash of the settings that must stay the same. */
  digest: z.string(),
  networks: z.array(
    z.object({ id: z.string(), key: z.string(), name: z.string(), from: drivers, to: drivers, subnets: z.array(z.string()) }),
  ),
  containers: z.array(before),
  /** Stopped containers of others, with their endpoints on these networks. Those that sleep are started afterwards. */
  guests: z.array(z.object({ id: z.string(), name: z.string(), endpoints, isAsleep: z.boolean().default(false) })),
});

export type Plan = z.infer<typeof plan>;
export type Before = z.infer<typeof before>;
/** The new state of a plan, or the previous one. */
export type Side = "to" | "from";

export const servicesOf = (containers: readonly Before[]): string[] => [...new Set(containers.map(({ service }) => service))].sort();

export const volumesIn = ({ Mounts }: Container): Record<string, string> =>
  Object.fromEntries((Mounts ?? []).flatMap(({ Type, Name = "", Destination }) => (Type === "volume" ? [[Destination, Name]] : [])));

/** The settings that a user has given, without the addresses that Docker has chosen. */
export function endpointsIn({ Id, NetworkSettings, State }: Container): Record<string, Endpoint> {
  const entries = Object.entries(NetworkSettings.Networks ?? {}).map(([name, endpoint]) => {
    const { Aliases, Links, IPAMConfig, DriverOpts, GwPriority, MacAddress } = endpoint;
    const aliases = Aliases?.filter((one) => one !== Id.slice(0, 12));
    // A stopped container only has a MAC address if it was given one.
    return [name, { Aliases: aliases, Links, IPAMConfig, DriverOpts, GwPriority, MacAddress: State.Running ? "" : MacAddress }];
  });
  return Object.fromEntries(entries);
}

function stateOf({ State }: Container, maySleep: boolean): Before["state"] {
  if (!State.Running) return "stopped";
  if (State.Status === "restarting" || maySleep) return "unsteady";
  return State.Health?.Status === "healthy" ? "healthy" : "running";
}

/** What Weft's own settings do to a container, and isn't a failure. */
export interface Expected {
  /** An allowlist that takes effect may close its ports. */
  readonly mayClose: boolean;
  readonly maySleep: boolean;
  /** Weft has stopped or paused it, and wouldn't wake its successor. */
  readonly isAsleep: boolean;
}

export async function beforeOf(container: Container, { mayClose, maySleep, isAsleep }: Expected): Promise<Before> {
  const state = isAsleep ? "unsteady" : stateOf(container, maySleep);
  return {
    id: container.Id,
    name: nameOf(container),
    service: serviceOf(container),
    replica: replicaOf(container),
    state,
    ports: ["healthy", "running"].includes(state) && !mayClose ? await answeringPorts(container) : [],
    volumes: volumesIn(container),
    sharesNamespace: sharesNamespace(container),
    endpoints: endpointsIn(container),
  };
}

export const planPath = (folder: string, project: string): string => join(folder, `.weft-convert-${project}.json`);

/** Null: no conversion was interrupted. */
export function readPlan(path: string): Plan | null {
  try {
    return plan.parse(JSON.parse(readFileSync(path, "utf8")));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return null;
    const remedy = code === "EACCES" ? "run this command with sudo" : "start the project's services yourself, and remove that file";
    throw forbidden(`cannot read ${path}, which an interrupted conversion has left: ${remedy}`);
  }
}

/** Only its owner can read it, because the override may have secrets. */
export function writePlan(path: string, written: Plan): void {
  const next = `${path}.new`;
  try {
    rmSync(next, { force: true });
    writeFileSync(next, JSON.stringify(written), { flag: "wx", mode: 0o600, flush: true });
    renameSync(next, path);
  } catch (error) {
    throw cannotWrite(path, error);
  }
}
