// Everything that a conversion needs, to finish or to go back. It is a file in the project's folder while the conversion runs, because
// after an interruption nothing else tells which containers were running.
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { cannotWrite, forbidden } from "../../base/errors.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import { migratePlan } from "../../store/migrations/conversion-plan.ts";
import { apartFromWeft, type Config } from "../compose/config.ts";
import { type Container, type Endpoint, nameOf, replicaOf, serviceOf, sharesNamespace } from "../compose/docker.ts";
import { answeringPorts } from "./ports.ts";
import { wasRefused } from "./unstarted.ts";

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
  /** Set if it is only stopped because Weft has refused its start, or that of a container for which it waits (unstarted.ts). */
  unstarted: z.enum(["refused", "waiting"]).optional(),
  ports: z.array(z.object({ port: z.string(), binding: z.number(), address: z.string() })),
  /** The volumes' names by their paths. */
  volumes: z.record(z.string(), z.string()),
  sharesNamespace: z.boolean(),
  endpoints,
});

/** The texts of files by their paths. Null: the file doesn't exist. */
const texts = z.record(z.string(), z.string().nullable());

/** The files and the daemon's record in the new state, or in the previous one. */
const side = z.object({
  files: z.array(z.string()).min(1).readonly(),
  /** Those that change. */
  texts,
  /** The text of one more file, see previous.ts. */
  previous: z.string().nullable(),
  conversion: z
    .object({ networks: z.array(z.string()).readonly(), file: z.string(), edits: z.string(), composeVersion: z.string() })
    .nullable(),
});

/** See NetworkChange in scope.ts. */
const network = z.object({
  id: z.string(),
  key: z.string(),
  name: z.string(),
  from: drivers,
  to: drivers,
  subnets: z.array(z.string()),
  keptSubnets: z.array(z.string()).optional(),
  changes: z.array(z.string()),
});

const plan = z.object({
  format: z.literal(2),
  goal: z.enum(["weft", "cluster", "bridge", "files"]),
  /** A hash of the settings that must stay the same. */
  digest: z.string(),
  /** What the host becomes with the new state. It is separate after going back, so that it uses its own data again. */
  choice: z.enum(["shared", "separate"]).optional(),
  /** Whether a failed conversion leaves the daemon to close containers for their allowlists. If they were open, it mustn't begin now. */
  keepsClosed: z.boolean(),
  networks: z.array(network),
  containers: z.array(before),
  /** Stopped containers of others, with their endpoints on these networks. Those that sleep are started afterwards. */
  guests: z.array(z.object({ id: z.string(), name: z.string(), endpoints, isAsleep: z.boolean() })),
  /** The changing files as they were. */
  found: texts,
  to: side,
  from: side,
});

export type Plan = z.infer<typeof plan>;
export type Before = z.infer<typeof before>;
export type Guest = Plan["guests"][number];
/** The new state of a plan, or the previous one. */
export type Side = "to" | "from";

export const digestOf = (config: Config): string => hash("sha256", apartFromWeft(config));

export const servicesOf = (containers: readonly Before[]): string[] => [...new Set(containers.map(({ service }) => service))].sort();

/** The containers that must have been started on this side. */
export const startedOn = ({ containers }: Plan, side: Side): Before[] =>
  containers.filter(({ state, unstarted }) => state !== "stopped" || (side === "to" && unstarted !== undefined));

export const volumesIn = ({ Mounts }: Container): Record<string, string> =>
  Object.fromEntries((Mounts ?? []).flatMap(({ Type, Name = "", Destination }) => (Type === "volume" ? [[Destination, Name]] : [])));

/** The settings that a user has given, without the addresses that Docker has chosen. */
function endpointsIn({ Id, NetworkSettings, State }: Container): Record<string, Endpoint> {
  const entries = Object.entries(NetworkSettings.Networks ?? {}).map(([name, endpoint]) => {
    const { Aliases, Links, IPAMConfig, DriverOpts, GwPriority, MacAddress } = endpoint;
    const aliases = Aliases?.filter((one) => one !== Id.slice(0, 12));
    // A stopped container only has a MAC address if it was given one.
    return [name, { Aliases: aliases, Links, IPAMConfig, DriverOpts, GwPriority, MacAddress: State.Running ? "" : MacAddress }];
  });
  return Object.fromEntries(entries);
}

/** Records another project's container with its endpoints on `networks`. */
export function guestOf(container: Container, networks: readonly { readonly name: string }[], isAsleep: boolean): Guest {
  const endpoints = Object.entries(endpointsIn(container)).filter(([name]) => networks.some((network) => network.name === name));
  return { id: container.Id, name: nameOf(container), endpoints: Object.fromEntries(endpoints), isAsleep };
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
  /** It is only down because Weft has refused a start. */
  readonly isUnstarted: boolean;
}

export async function beforeOf(container: Container, { mayClose, maySleep, isAsleep, isUnstarted }: Expected): Promise<Before> {
  const state = isAsleep ? "unsteady" : stateOf(container, maySleep);
  return {
    id: container.Id,
    name: nameOf(container),
    service: serviceOf(container),
    replica: replicaOf(container),
    state,
    ...(isUnstarted && { unstarted: wasRefused(container) ? "refused" : "waiting" }),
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
    return plan.parse(migratePlan(JSON.parse(readFileSync(path, "utf8"))));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return null;
    const remedy = code === "EACCES" ? "run this command with sudo" : "start the project's services yourself, and remove that file";
    throw forbidden(`cannot read ${path}, which an interrupted conversion has left: ${remedy}`);
  }
}

/** Only its owner can read it, because the files may have secrets. */
export function writePlan(path: string, written: Plan): void {
  try {
    replaceFileSync(path, JSON.stringify(written), { mode: 0o600, flush: true });
  } catch (error) {
    throw cannotWrite(path, error);
  }
}
