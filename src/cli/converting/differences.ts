// Finds out whether Compose would create the same containers again. If it wouldn't, converting would also deploy an update, and the
// previous state couldn't be restored. Only Weft's own labels and options may differ, because they wait for the conversion.
//
// Compose decides, by the hash that it writes into each container. But `config --hash` skips steps that `up` takes before it hashes: it
// doesn't resolve references to other services, nor drop the dependencies that --no-deps has left out, and before version 5 it ignores
// env_file. So Compose also hashes the resolved configuration, with these steps applied.
import { posix } from "node:path";
import { someOf } from "../../base/text.ts";
import type { Compose, Source } from "./compose.ts";
import { type Config, dockerName, isWeftKey, networkKeysOf, networksIn, type ServiceConfig, volumesOf } from "./config.ts";
import { type Container, composeLabel, type Docker, type Image, type Labels, networksOf, serviceOf } from "./docker.ts";

export interface Difference {
  readonly container: Container;
  /** Follows the service's name and a colon. */
  readonly what: string;
}

/** `config` doubles each dollar sign. */
const escaped = (value: string): string => value.replaceAll("$", "$$$$");

/** Replaces Weft's keys with those that the container has. */
function withWeftKeys(inFiles: Labels | undefined, inContainer: Labels | null | undefined, inImage?: Labels | null): Labels {
  const own = Object.entries(inContainer ?? {}).filter(([key, value]) => isWeftKey(key) && inImage?.[key] !== value);
  const others = Object.entries(inFiles ?? {}).filter(([key]) => !isWeftKey(key));
  return Object.fromEntries([...others, ...own.map(([key, value]) => [key, escaped(value)])]);
}

/** `empty`: Compose hashes a network without settings differently for `default:` and `default: {}`. */
function networksAsCreated(project: string, config: Config, container: Container, empty: null | object): ServiceConfig["networks"] {
  const { networks } = config.services[serviceOf(container)]!;
  const entries = Object.entries(networks ?? {}).map(([key, given]) => {
    const endpoint = container.NetworkSettings.Networks?.[dockerName(project, key, config.networks?.[key])];
    const { driver_opts: inFiles, ...rest } = given ?? {};
    const options = withWeftKeys(inFiles, endpoint?.DriverOpts);
    if (Object.keys(options).length > 0) return [key, { ...rest, driver_opts: options }];
    return [key, inFiles === undefined ? given : Object.keys(rest).length > 0 ? rest : empty];
  });
  return networks && Object.fromEntries(entries);
}

/** The forms that the service may have had when `up` hashed it. */
function formsOf(project: string, config: Config, container: Container, image: Image | null): ServiceConfig[] {
  const service = config.services[serviceOf(container)]!;
  const { NetworkMode, IpcMode, PidMode, VolumesFrom } = container.HostConfig;
  const modes = Object.entries({ network_mode: NetworkMode, ipc: IpcMode, pid: PidMode });
  const resolved = {
    ...service,
    ...Object.fromEntries(modes.filter(([key]) => String(service[key]).startsWith("service:"))),
    ...(service.volumes_from && { volumes_from: VolumesFrom ?? [] }),
    labels: withWeftKeys(service.labels, container.Config.Labels, image?.Config?.Labels),
  };
  const awaited = composeLabel(container, "depends_on")
    .split(",")
    .map((one) => one.split(":")[0]);
  const all = Object.entries(service.depends_on ?? {});
  return [all, all.filter(([name]) => awaited.includes(name))].flatMap((dependencies) =>
    [null, {}].map((empty) => {
      const networks = networksAsCreated(project, config, container, empty);
      return { ...resolved, depends_on: Object.fromEntries(dependencies), ...(networks && { networks }) };
    }),
  );
}

export interface Compared {
  readonly compose: Compose;
  readonly sources: readonly Source[];
  readonly profiles: readonly string[];
  readonly config: Config;
  readonly containers: readonly Container[];
}

/** Returns the containers whose hash Compose doesn't reproduce. */
async function withOtherHashes(compared: Compared, images: ReadonlyMap<Container, Image | null>): Promise<Container[]> {
  const { compose, sources, profiles, config, containers } = compared;
  const hashOf = (one: Container): string => composeLabel(one, "config-hash");
  const plain = await compose.hashes(sources, [...profiles, "config"]);
  const left = containers.filter((one) => plain.get(serviceOf(one)) !== hashOf(one));
  if (left.length === 0 || compose.isFirst) return left;
  // A service's name isn't hashed, so one file can have all forms.
  const forms = left.flatMap((one) => formsOf(compose.invocation.name, config, one, images.get(one) ?? null));
  const text = JSON.stringify({ ...config, services: Object.fromEntries(forms.map((form, at) => [`form-${at}`, form])) });
  const hashes = [...(await compose.hashes([{ text }], ["--profile", "*", "config", "--no-normalize", "--no-consistency"])).values()];
  return left.filter((one) => !hashes.includes(hashOf(one)));
}

/** The hash doesn't tell what has changed, so this guesses. It never shows a value, which may be a password. */
function whyOtherHash({ compose, config }: Compared, container: Container): string {
  const { environment = {} } = config.services[serviceOf(container)]!;
  const has = (key: string, value: string): boolean => container.Config.Env?.includes(`${key}=${value.replaceAll("$$", "$")}`) === true;
  const variables = Object.entries(environment).flatMap(([key, value]) => (value === null || has(key, String(value)) ? [] : key));
  if (variables.length > 0) return `it runs with another value of ${someOf(variables)} than the files and your shell have now`;
  const version = composeLabel(container, "version");
  const isOtherVersion = version !== "" && !compose.version.includes(version);
  if (isOtherVersion) return `Compose ${version} has created it, and this Compose can't tell whether its settings have changed since`;
  return "its settings in the files differ from those that it runs with";
}

/** A volume's `name:` isn't hashed, and Compose only passes an anonymous volume on if the image or the file still asks for it. */
function lostVolume({ compose, config }: Compared, container: Container, image: Image): string | null {
  const service = config.services[serviceOf(container)]!;
  for (const { Type, Name, Destination } of container.Mounts ?? []) {
    if (Type !== "volume") continue;
    const { source } = volumesOf(service).find(({ target }) => posix.resolve(target) === Destination) ?? {};
    const named = source ? dockerName(compose.invocation.name, source, config.volumes?.[source]) : Name;
    if (named !== Name) return `the files have the volume ${named} at ${Destination}, but it uses ${Name}`;
    const asked = [...Object.keys(image.Config?.Volumes ?? {}), ...volumesOf(service).map(({ target }) => target)];
    if (!source && service.volumes_from === undefined && !asked.includes(Destination))
      return `a new container wouldn't get its volume at ${Destination}: add \`volumes: ["${Destination}"]\` to it first`;
  }
  return null;
}

/** A network's `name:` isn't hashed either. */
function lackingNetwork({ compose, config }: Compared, container: Container): string | null {
  const names = networkKeysOf(config.services[serviceOf(container)]!).map((key) =>
    dockerName(compose.invocation.name, key, networksIn(config).get(key)),
  );
  const lacking = names.find((name) => !networksOf(container).includes(name));
  return lacking === undefined ? null : `the files put it on the network ${lacking}, but it isn't there`;
}

/** Says why a new container wouldn't have the same image. Null: it would. */
export function otherImage(container: Container, image: Image | null): string | null {
  if (image === null) return `its image ${container.Config.Image} has been removed`;
  return image.Id === container.Image ? null : `${container.Config.Image} is now another image than the one that it runs`;
}

export async function differences(docker: Docker, compared: Compared): Promise<Difference[]> {
  const images = new Map<Container, Image | null>();
  for (const one of compared.containers) images.set(one, await docker.image(one.Config.Image));
  const otherHashes = await withOtherHashes(compared, images);
  return compared.containers.flatMap((container) => {
    const image = images.get(container) ?? null;
    const what =
      otherImage(container, image) ??
      (otherHashes.includes(container) ? whyOtherHash(compared, container) : null) ??
      lostVolume(compared, container, image!) ??
      lackingNetwork(compared, container);
    return what === null ? [] : { container, what };
  });
}
