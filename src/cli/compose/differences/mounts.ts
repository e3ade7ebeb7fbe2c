// Finds mounts that a new container wouldn't get, so that its app would start without its data.
import { posix } from "node:path";
import { type Config, dockerName, unescaped, volumesOf } from "../config.ts";
import { type Container, type Image, serviceOf } from "../docker.ts";
import type { Finding } from "./finding.ts";
import { secretsOf } from "./secrets.ts";

type LostMount = Omit<Finding, "kind">;

/** A volume's `name:` isn't hashed, and Compose only passes an anonymous volume on if the image or the file still asks for it. */
export function lostVolume(project: string, config: Config, container: Container, image: Image | null): LostMount | null {
  const service = config.services[serviceOf(container)]!;
  for (const { Type, Name, Destination } of container.Mounts ?? []) {
    if (Type !== "volume") continue;
    const { type, source } = volumesOf(service).find(({ target }) => posix.resolve(target) === Destination) ?? {};
    if (type === "bind") return { what: `the files mount ${source} at ${Destination}, but it uses the volume ${Name}` };
    const named = source ? dockerName(project, source, config.volumes?.[source]) : Name;
    if (named !== Name) return { what: `the files have the volume ${named} at ${Destination}, but it uses ${Name}` };
    const asked = [...Object.keys(image?.Config?.Volumes ?? {}), ...volumesOf(service).map(({ target }) => target)];
    if (image !== null && !source && service.volumes_from === undefined && !asked.includes(Destination))
      return { what: `a new container wouldn't get its volume at ${Destination}: add \`volumes: ["${Destination}"]\` to it first` };
  }
  return null;
}

/** Returns what `used` has in place of the home folder in `inFiles`. */
function homeIn(used: string, inFiles: string, home: string | undefined): string | undefined {
  if (!home || !`${inFiles}/`.startsWith(`${posix.resolve(home)}/`)) return undefined;
  const rest = inFiles.slice(posix.resolve(home).length);
  return used.endsWith(rest) ? used.slice(0, used.length - rest.length) || undefined : undefined;
}

export interface BindFacts {
  /** That of this process. */
  readonly home: string | undefined;
  /** Compose's hash covers the service's `volumes:`, but not the files of its secrets and configs. */
  readonly hasSameHash: boolean;
}

/** A path with ~ or a variable depends on who runs Compose. */
export function lostBindMount(config: Config, container: Container, { home, hasSameHash }: BindFacts): LostMount | null {
  const name = serviceOf(container);
  const service = config.services[name]!;
  const hasOtherMounts = service.volumes_from !== undefined || service.use_api_socket === true;
  for (const { Type, Source = "", Destination } of container.Mounts ?? []) {
    const file = secretsOf(config, name).find(({ path }) => path === Destination)?.file;
    if (Type !== "bind" || (hasSameHash && file === undefined)) continue;
    const volume = volumesOf(service).find(({ target }) => posix.resolve(unescaped(target)) === Destination);
    const source = volume?.type === "bind" ? volume.source : file;
    if (source === undefined && volume === undefined && hasOtherMounts) continue;
    if (source === undefined) return { what: `it has ${Source} at ${Destination}, which the files don't mount there` };
    const inFiles = posix.resolve(unescaped(source));
    const used = posix.resolve(Source);
    if (inFiles !== used)
      return { what: `it has ${used} at ${Destination}, but the files now give ${inFiles}`, home: homeIn(used, inFiles, home) };
  }
  return null;
}

/** Finds the secrets and configs with `file:` that the container doesn't have. */
export function newSecretMounts(config: Config, container: Container): Finding[] {
  return secretsOf(config, serviceOf(container))
    .filter(({ file, path }) => file !== undefined && !container.Mounts?.some(({ Destination }) => Destination === path))
    .map(({ title, path }) => ({ kind: "settings", what: `the files give it ${title} at ${path}, which it doesn't have` }));
}
