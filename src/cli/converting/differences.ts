// Finds out whether Compose would create the same containers again. If it wouldn't, converting would also deploy an update, and the
// previous state couldn't be restored. Only Weft's own labels and options may differ, because they wait for the conversion.
//
// Compose decides, by the hash that it writes into each container. But `config --hash` skips steps that `up` takes before it hashes: it
// doesn't resolve references to other services, nor drop the dependencies that --no-deps has left out, and before version 5 it ignores
// env_file. So Compose also hashes the resolved configuration, with these steps applied.
import { someOf } from "../../base/text.ts";
import type { Compose, Source } from "./compose.ts";
import { type Config, dockerName, isWeftKey, networkKeysOf, networksIn, type ServiceConfig, unescaped } from "./config.ts";
import { type Container, composeLabel, type Docker, type Image, type Labels, networksOf, serviceOf } from "./docker.ts";
import { type LostMount, lostBindMount, lostVolume } from "./mounts.ts";
import { changedSecrets } from "./secrets.ts";

export interface Difference extends Pick<LostMount, "home"> {
  readonly container: Container;
  /** Follows the service's name and a colon. */
  readonly what: string;
  /**
   * "loss": a new container would lack a mount, a secret or a variable, or open a port. "unknown": another version of Compose has made the
   * hash.
   */
  readonly kind: "loss" | "secret" | "image" | "settings" | "unknown";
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
  /** The home folder, for which ~ stands in the files. */
  readonly home: string | undefined;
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

/** Returns the variables to which the files now give another value than the container has. `value` is empty if they give none. */
function changedVariables(config: Config, container: Container): { readonly name: string; readonly value: string }[] {
  const { environment = {} } = config.services[serviceOf(container)]!;
  return Object.entries(environment).flatMap(([name, given]) => {
    const present = container.Config.Env?.find((one) => one.startsWith(`${name}=`))?.slice(name.length + 1);
    const value = unescaped(String(given ?? ""));
    return value === present || (given === null && present === undefined) ? [] : { name, value };
  });
}

/** A variable of the shell that started the project is empty in any other. */
function lostVariables(config: Config, container: Container, image: Image | null): string | null {
  const hasOwnValue = (name: string): boolean =>
    container.Config.Env?.some((one) => one.startsWith(`${name}=`) && !image?.Config?.Env?.includes(one)) === true;
  const lost = changedVariables(config, container).flatMap(({ name, value }) => (value === "" && hasOwnValue(name) ? name : []));
  return lost.length === 0 ? null : `it runs with a value of ${someOf(lost)}, but the files and your shell have none now`;
}

/** The address of a port often comes from a variable, whose default is all addresses. */
function openedPort(config: Config, container: Container): string | null {
  const isAll = (address = ""): boolean => ["", "0.0.0.0", "::"].includes(address);
  for (const port of config.services[serviceOf(container)]!.ports ?? []) {
    if (typeof port === "string" || !isAll(port.host_ip)) continue;
    const bindings = container.HostConfig.PortBindings?.[`${port.target}/${port.protocol ?? "tcp"}`] ?? [];
    if (bindings.length > 0 && !bindings.some(({ HostIp }) => isAll(HostIp)))
      return `it publishes port ${port.target} only on ${bindings[0]!.HostIp}, but the files now give all addresses`;
  }
  return null;
}

/** The hash doesn't tell what has changed, so this guesses. It never shows a value, which may be a password. */
function whyOtherHash({ compose, config }: Compared, container: Container): Pick<Difference, "what" | "kind"> {
  const variables = changedVariables(config, container).flatMap(({ name, value }) => (value === "" ? [] : name));
  if (variables.length > 0)
    return { kind: "settings", what: `it runs with another value of ${someOf(variables)} than the files and your shell have now` };
  const version = composeLabel(container, "version");
  const isOtherVersion = version !== "" && !compose.version.includes(version);
  if (isOtherVersion)
    return {
      kind: "unknown",
      what: `Compose ${version} has created it, and this Compose can't tell whether its settings have changed since`,
    };
  return { kind: "settings", what: "its settings in the files differ from those that it runs with" };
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
  const { compose, config, containers, home } = compared;
  const secrets = await changedSecrets(docker, compose, config, containers);
  return containers.flatMap((container): Difference[] => {
    const image = images.get(container) ?? null;
    const hasSameHash = !otherHashes.includes(container);
    const mount = lostBindMount(config, container, { home, hasSameHash }) ?? lostVolume(compose.invocation.name, config, container, image);
    if (mount !== null) return [{ container, ...mount, kind: "loss" }];
    const secret = secrets.get(container);
    if (secret?.isUnset) return [{ container, what: secret.what, kind: "loss" }];
    const lost = hasSameHash ? null : (lostVariables(config, container, image) ?? openedPort(config, container));
    if (lost !== null) return [{ container, what: lost, kind: "loss" }];
    if (secret !== undefined) return [{ container, what: secret.what, kind: "secret" }];
    const replaced = otherImage(container, image);
    if (replaced !== null) return [{ container, what: replaced, kind: "image" }];
    if (!hasSameHash) return [{ container, ...whyOtherHash(compared, container) }];
    const lacking = lackingNetwork(compared, container);
    return lacking === null ? [] : [{ container, what: lacking, kind: "settings" }];
  });
}
