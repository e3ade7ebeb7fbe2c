// Lists the mounts that a service's container would get: from its file, from `volumes_from`, and from its image. The daemon decides which
// of them are data.
import { posix } from "node:path";
import { type Config, dockerName, type ServiceConfig, unescaped, volumesOf } from "../compose/config.ts";
import { type Container, type Docker, type Labels, nameOf } from "../compose/docker.ts";
import type { ProjectFiles } from "./files.ts";

export interface Mount {
  /** "volume", "bind" or "tmpfs". */
  readonly type: string;
  /** The absolute path on the host, or Docker's name of the volume. Empty: the volume is anonymous. */
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
  readonly volumeOptions: Labels;
  /** The service that declares it, which is another one after `volumes_from`. */
  readonly declaredBy: string;
}

/** Something that may add mounts, but isn't on this host. */
export interface Missing {
  /** "build": an image that Compose builds. */
  readonly kind: "image" | "build" | "container";
  readonly name: string;
  /** The service that names it. */
  readonly service: string;
}

export interface ServiceMounts {
  readonly mounts: readonly Mount[];
  readonly missing: readonly Missing[];
  /** A container also gets the labels of its image. */
  readonly imageLabels: Labels;
  /** Set if its image is here, and exposes no port. */
  readonly imageLacksPorts: boolean;
}

const NONE: ServiceMounts = { mounts: [], missing: [], imageLabels: {}, imageLacksPorts: false };

const targetOf = (path: string): string => posix.resolve("/", unescaped(path));

function plainMount(type: string, path: string, service: string): Mount {
  return { type, source: "", target: targetOf(path), readOnly: false, volumeOptions: {}, declaredBy: service };
}

function volumeOptionsOf({ volumes }: Config, key: string): Labels {
  const defined = volumes?.[key] as { readonly driver_opts?: Labels } | null | undefined;
  return Object.fromEntries(Object.entries(defined?.driver_opts ?? {}).map(([name, value]) => [name, unescaped(String(value))]));
}

/** Those of `volumes:` and `tmpfs:`. */
function mountsInFile({ compose, config }: ProjectFiles, name: string): Mount[] {
  const service = config.services[name]!;
  const volumes = volumesOf(service).map(({ type, source = "", target, read_only: isReadOnly = false }, at): Mount => {
    // Compose 1 prints the short form.
    const written = service.volumes![at];
    const readOnly = typeof written === "string" ? /:(.*,)?ro(,[^:]*)?$/.test(written) : isReadOnly;
    const mount: Mount = { ...plainMount(type, target, name), readOnly };
    if (type !== "volume" || source === "") return { ...mount, source: unescaped(source) };
    const volume = dockerName(compose.invocation.name, source, config.volumes?.[source]);
    return { ...mount, source: volume, volumeOptions: volumeOptionsOf(config, source) };
  });
  const inMemory = [service.tmpfs ?? []].flat().map((one) => plainMount("tmpfs", String(one).split(":")[0]!, name));
  return [...volumes, ...inMemory];
}

function imageOf({ compose }: ProjectFiles, name: string, { image }: ServiceConfig): string {
  const separator = compose.isFirst || compose.invocation.hasOldNames ? "_" : "-";
  return image ?? `${compose.invocation.name}${separator}${name}`;
}

async function mountsOfImage(docker: Docker, files: ProjectFiles, name: string): Promise<ServiceMounts> {
  const service = files.config.services[name]!;
  const reference = imageOf(files, name, service);
  const image = await docker.image(reference);
  if (image === null) return { ...NONE, missing: [{ kind: service.build ? "build" : "image", name: reference, service: name }] };
  const mounts = Object.keys(image.Config?.Volumes ?? {}).map((path) => plainMount("volume", path, name));
  const imageLacksPorts = Object.keys(image.Config?.ExposedPorts ?? {}).length === 0;
  return { mounts, missing: [], imageLabels: image.Config?.Labels ?? {}, imageLacksPorts };
}

async function mountsOfContainer(docker: Docker, reference: string, borrower: string): Promise<ServiceMounts> {
  const container = await docker.call<Container>("GET", `/containers/${encodeURIComponent(reference)}/json`);
  if (container === null) return { ...NONE, missing: [{ kind: "container", name: reference, service: borrower }] };
  const mounts = (container.Mounts ?? []).map(
    ({ Type, Name, Source = "", Destination, RW }): Mount => ({
      ...plainMount(Type, Destination, nameOf(container)),
      source: Name ?? Source,
      readOnly: RW === false,
    }),
  );
  return { ...NONE, mounts };
}

/** `entry`: one of `volumes_from`, such as "db", "service:db:ro" or "container:backup". */
async function borrowedMounts(docker: Docker, files: ProjectFiles, entry: string, borrowers: readonly string[]): Promise<ServiceMounts> {
  const [, kind, lender = "", mode] = /^(?:(service|container):)?([^:]*)(?::(.*))?$/.exec(entry)!;
  const { mounts, missing } =
    kind === "container" ? await mountsOfContainer(docker, lender, borrowers.at(-1)!) : await mountsOf(docker, files, lender, borrowers);
  const lent = mounts.filter(({ type }) => type !== "tmpfs");
  return { ...NONE, mounts: lent.map((one) => ({ ...one, readOnly: one.readOnly || mode === "ro" })), missing };
}

/** Returns a service's mounts, sorted by their paths. `borrowers`: the services whose `volumes_from` has led here. */
export async function mountsOf(
  docker: Docker,
  files: ProjectFiles,
  name: string,
  borrowers: readonly string[] = [],
): Promise<ServiceMounts> {
  const service = files.config.services[name];
  if (service === undefined || borrowers.includes(name)) return NONE;
  const ofImage = await mountsOfImage(docker, files, name);
  const parts = [ofImage];
  for (const entry of service.volumes_from ?? []) parts.push(await borrowedMounts(docker, files, entry, [...borrowers, name]));
  // As in Docker, a later mount replaces an earlier one at the same path.
  const byTarget = new Map([...parts.flatMap(({ mounts }) => mounts), ...mountsInFile(files, name)].map((one) => [one.target, one]));
  return {
    mounts: [...byTarget.keys()].sort().map((target) => byTarget.get(target)!),
    missing: parts.flatMap(({ missing }) => missing),
    imageLabels: ofImage.imageLabels,
    imageLacksPorts: ofImage.imageLacksPorts,
  };
}
