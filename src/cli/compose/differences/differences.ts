// Finds out whether Compose would create the same containers again. If it wouldn't, recreating them would also deploy an update, and the
// previous state couldn't be restored. Only the settings of waiting.ts may differ.
//
// Compose's hash lacks the image's id, the names of volumes and networks, and the content of secrets, so these are always compared. All
// other settings are compared if the hash differs, which it also does between versions of Compose.
import type { Resolved } from "../compose.ts";
import { type ServiceConfig, unescaped } from "../config.ts";
import { type Container, composeLabel, type Docker, type Image, serviceOf } from "../docker.ts";
import { endpointFindings, lackingNetworks } from "./endpoints.ts";
import type { Finding } from "./finding.ts";
import { withOtherHashes } from "./hashes.ts";
import { lostBindMount, lostVolume, newSecretMounts } from "./mounts.ts";
import { changedSecrets } from "./secrets.ts";
import { openedPorts } from "./settings/ports.ts";
import type { DockerDefaults } from "./settings/row.ts";
import { settingFindings } from "./settings/settings.ts";
import { variableFindings } from "./variables.ts";
import { serviceAsRunning } from "./waiting.ts";

export interface Difference extends Finding {
  readonly container: Container;
}

export interface Compared {
  readonly resolved: Resolved;
  readonly containers: readonly Container[];
  /** The home folder, for which ~ stands in the files. */
  readonly home: string | undefined;
  /** The services' fixed addresses may differ too. */
  readonly mayChangeAddresses?: boolean;
}

/** Says why a new container wouldn't have the same image. `name`: the one that it would get. Null: it would have the same. */
export async function otherImage(docker: Docker, container: Container, name = container.Config.Image): Promise<string | null> {
  const image = await docker.image(name);
  if (image?.Id === container.Image) return null;
  if (name !== container.Config.Image) return `it runs the image ${container.Config.Image}, but the files give ${name}`;
  return image === null ? `its image ${name} has been removed` : `${name} is now another image than the one that it runs`;
}

/** Compose names an image that it builds after the project and the service. */
function imageName({ compose, config }: Resolved, container: Container): string {
  const { name, hasOldNames } = compose.invocation;
  const service = serviceOf(container);
  return config.services[service]!.image ?? `${name}${hasOldNames || compose.isFirst ? "_" : "-"}${service}`;
}

const withSingleDollars = (service: ServiceConfig): ServiceConfig => JSON.parse(unescaped(JSON.stringify(service))) as ServiceConfig;

interface Inspected {
  readonly container: Container;
  /** The one that it runs. */
  readonly image: Image | null;
  /** With the waiting settings as it has them. */
  readonly service: ServiceConfig;
}

/** What explains another hash. `others`: what has been found without regard to it. */
function hashFindings(resolved: Resolved, inspected: Inspected, defaults: DockerDefaults, others: readonly Finding[]): Finding[] {
  const { compose, config } = resolved;
  const { container, image, service } = inspected;
  const subject = { service: withSingleDollars(service), container, image: image?.Config ?? {}, defaults };
  const findings = [...variableFindings(service, container, image), ...openedPorts(service, container)];
  // Compose 1 prints most settings in their short forms.
  if (!compose.isFirst) findings.push(...settingFindings(subject), ...endpointFindings(config, subject.service, container));
  const certain = findings.filter(({ kind }) => kind !== "unknown");
  if (certain.length + others.length > 0) return certain;
  const version = composeLabel(container, "version");
  if (compose.isFirst) return [{ kind: "unknown", what: "its settings in the files may differ from those that it runs with" }];
  const isSameVersion = version.replace(/^v/, "") === compose.version.replace(/^v/, "") || compose.version.startsWith(`${version}+`);
  // Compose hashes a variable's bytes, but `config` replaces those that aren't UTF-8.
  const canReproduceHash = isSameVersion && !JSON.stringify(service).includes("\ufffd");
  if (canReproduceHash) return [{ kind: "settings", what: "its settings in the files differ from those that it runs with" }];
  return findings.map((one) => ({ ...one, what: `Compose ${version} has created it, and ${one.what}` }));
}

export async function differences(
  docker: Docker,
  { resolved, containers, home, mayChangeAddresses = false }: Compared,
): Promise<Difference[]> {
  const { compose, config } = resolved;
  const all: Inspected[] = [];
  for (const container of containers) {
    const image = await docker.image(container.Image);
    all.push({ container, image, service: serviceAsRunning(config, container, image, mayChangeAddresses) });
  }
  const otherHashes = await withOtherHashes(resolved, new Map(all.map(({ container, service }) => [container, service])));
  const secrets = await changedSecrets(docker, compose, config, containers);
  const defaults = (otherHashes.length > 0 && (await docker.call<DockerDefaults>("GET", "/info"))) || {};
  const found: Difference[] = [];
  for (const inspected of all) {
    const { container, image } = inspected;
    const hasSameHash = !otherHashes.includes(container);
    const mount = lostBindMount(config, container, { home, hasSameHash }) ?? lostVolume(compose.invocation.name, config, container, image);
    const secret = secrets.get(container);
    const replaced = await otherImage(docker, container, imageName(resolved, container));
    const findings = [...lackingNetworks(config, container), ...(hasSameHash ? [] : newSecretMounts(config, container))];
    if (mount !== null) findings.push({ ...mount, kind: "loss" });
    if (secret !== undefined) findings.push({ what: secret.what, kind: secret.isUnset ? "loss" : "settings" });
    if (replaced !== null) findings.push({ what: replaced, kind: "settings" });
    if (!hasSameHash) findings.push(...hashFindings(resolved, inspected, defaults, findings));
    found.push(...findings.map((one) => ({ ...one, container })));
  }
  return found;
}
