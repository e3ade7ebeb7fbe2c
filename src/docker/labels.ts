// Tells the labels that a container got from its user from those that may come from its image. Docker lists them together, and the image's
// author may have chosen them to be admitted by a policy, to join a service, to claim a domain, or to answer for another container's name.
// So a label with the same value as in the image is doubtful (records/doubtful.ts), and so are all if the image can't be inspected.
//
// An image may go before its containers, as in `docker compose up --build`. Their labels never change, so the verdict is stored.
//
// Compose runs a service's `pre_start` hooks in containers with the service's image, secrets and volumes. Depending on its version, they
// have none of the service's labels, or all. Either way, a hook gets those that restrict or identify it, and none that bring it clients.

import { type Exposed, PORT_MAX, parseExposed } from "../net/port-spec.ts";
import {
  COMPOSE_LABELS,
  DOMAIN_LABEL,
  HOOK_LABEL,
  type Labels,
  ONE_OFF_LABEL,
  OPTION_LABELS,
  SERVICE_LABEL,
  serviceNameOf,
  wantsService,
} from "../projects/labels.ts";
import type { Doubtful } from "../records/doubtful.ts";
import { ADVERTISE_LABEL } from "../records/settings.ts";
import type { Inspected } from "./mirror/answers.ts";
import { type DockerApi, ifRefused, ifUnknown } from "./mirror/api.ts";
import { serviceNames } from "./networks/swarm.ts";
import type { DockerRecords } from "./records.ts";
import { originOfInspected, type Predecessors } from "./successions.ts";

/** Compose sets it for each container, and for no image. */
const COMPOSE_HASH_LABEL = "com.docker.compose.config-hash";
const FOR_CLIENTS = [DOMAIN_LABEL, SERVICE_LABEL, ...OPTION_LABELS, ADVERTISE_LABEL];

interface ImageAnswer {
  readonly Architecture?: string;
  readonly Variant?: string;
  readonly Config?: { readonly Labels?: Labels | null } | null;
}

interface Platform {
  readonly architecture?: string;
  readonly variant?: string;
}

export interface LabelledContainer {
  readonly Name: string;
  readonly Created?: string;
  /** The image's id. */
  readonly Image: string;
  /** For an image with several platforms: the one that the container uses. */
  readonly ImageManifestDescriptor?: { readonly platform?: Platform | null } | null;
  readonly Config: { readonly Labels: Labels | null; readonly ExposedPorts?: Readonly<Record<string, object>> | null };
}

type HookContainer = LabelledContainer & Pick<Inspected, "HostConfig">;

export interface SortedLabels {
  /** Those that the user has given. */
  readonly labels: Labels;
  readonly doubtful?: Doubtful;
  /** When Docker created the container with these labels, or its predecessor. A hook has its service's time. Undefined: unknown. */
  readonly createdAt: string | undefined;
}

type Api = Pick<DockerApi, "get">;
/** Returns another container by Docker's id. Null: there is none. Throws if that isn't known. */
type FindContainer = (id: string) => Promise<LabelledContainer | null>;

/** `id`: Docker's id of the container. */
export async function sortLabels(
  api: Api,
  records: Pick<DockerRecords, "givenLabels" | "setGivenLabels"> & Predecessors,
  id: string,
  container: LabelledContainer,
  find: FindContainer = (other) => api.get<LabelledContainer>(`/containers/${encodeURIComponent(other)}/json`).catch(ifUnknown),
): Promise<SortedLabels> {
  const all = container.Config.Labels ?? {};
  if (Object.keys(all).length === 0) return { labels: {}, createdAt: originOfInspected(records, id, container) };
  let given = records.givenLabels(id) ?? null;
  if (given === null) {
    given = await givenKeys(api, container);
    if (given !== null) await records.setGivenLabels(id, given);
  }
  const isHook = given?.includes(HOOK_LABEL) === true;
  const own = divide(isHook ? withoutClients(all) : all, given);
  const service = HOOK_LABEL in all ? await serviceOfHook(container, find) : null;
  const shared = Object.entries(withoutClients(service?.Config.Labels ?? {})).filter(([key]) => !key.startsWith("com.docker."));
  // If only the image may call it a hook, the service's labels restrict it, and grant it nothing.
  const ofService = divide(
    Object.fromEntries(shared),
    isHook && service !== null ? (records.givenLabels(service.id) ?? (await givenKeys(api, service))) : null,
  );
  const labels = { ...ofService.labels, ...own.labels };
  // A hook's own image can't widen the lists of its service.
  const others = divide({ ...own.others, ...ofService.others }, Object.keys(labels)).others;
  const createdAt = originOfInspected(records, service?.id ?? id, service ?? container);
  if (Object.keys(others).length === 0) return { labels, createdAt };
  const sure = namesBy(container, labels);
  const names = namesBy(container, all).filter((name) => !sure.includes(name));
  return { labels, createdAt, doubtful: { labels: others, names } };
}

interface Divided {
  readonly labels: Labels;
  readonly others: Labels;
}

function divide(all: Labels, given: readonly string[] | null): Divided {
  const those = (areGiven: boolean): Labels =>
    Object.fromEntries(Object.entries(all).filter(([key]) => (given?.includes(key) ?? false) === areGiven));
  return { labels: those(true), others: those(false) };
}

const withoutClients = (labels: Labels): Labels => divide(labels, FOR_CLIENTS).others;

/** The service's container, whose volumes Compose gives to the hook. */
async function serviceOfHook(hook: HookContainer, find: FindContainer): Promise<(LabelledContainer & { readonly id: string }) | null> {
  for (const source of hook.HostConfig?.VolumesFrom ?? []) {
    const id = source.replace(/:.*/, "");
    const service = await find(id);
    if (service !== null && COMPOSE_LABELS.every((key) => service.Config.Labels?.[key] === hook.Config.Labels?.[key]))
      return { ...service, id };
  }
  return null;
}

/** Docker lists each port of a range, and other hosts get them all. */
const EXPOSED_MAX = 16;

/** Compose passes `expose: [3000]` on as it is. */
const withProtocol = (text: string): string => (text.includes("/") ? text : `${text}/tcp`);

export function exposedPorts({ Config }: LabelledContainer): Exposed[] {
  const texts = [...new Set(Object.keys(Config.ExposedPorts ?? {}).map(withProtocol))].filter(
    (text) => /^[1-9]\d{0,4}\/(tcp|udp|sctp)$/.test(text) && Number.parseInt(text, 10) <= PORT_MAX,
  );
  return texts.length > EXPOSED_MAX ? [] : texts.map(parseExposed);
}

/** The names that these labels give the container. Other hosts get them, so they have to be plain ones. */
function namesBy({ Name }: LabelledContainer, labels: Labels): string[] {
  const isMember = Boolean(labels[SERVICE_LABEL]) || wantsService({ engine: "docker", labels });
  const names = [...(isMember ? [serviceNameOf({ name: Name, labels })] : []), ...serviceNames(labels)];
  return [...new Set(names)].filter((name) => /^[\w.-]{1,255}$/.test(name));
}

/** Null: Docker doesn't say which labels the image has. */
async function givenKeys(api: Api, container: LabelledContainer): Promise<string[] | null> {
  const image = await imageOf(api, container);
  if (image === null) return null;
  const labels = Object.entries(container.Config.Labels ?? {});
  const ofImage = new Map(Object.entries(image.Config?.Labels ?? {}));
  const given = labels.flatMap(([key, value]) => (ofImage.get(key) === value ? [] : key));
  // Compose sets these for each container, and also writes its project and service into the images that it builds.
  if (given.includes(COMPOSE_HASH_LABEL)) return [...new Set([...given, ...COMPOSE_LABELS, ONE_OFF_LABEL])];
  return given.includes(HOOK_LABEL) ? [...new Set([...given, ...COMPOSE_LABELS])] : given;
}

async function imageOf(api: Api, { Image, ImageManifestDescriptor }: LabelledContainer): Promise<ImageAnswer | null> {
  // podman's `--rootfs` needs none.
  if (Image === "" || Image === "sha256:") return {};
  const { platform } = ImageManifestDescriptor ?? {};
  const query = platform ? `?platform=${encodeURIComponent(JSON.stringify(platform))}` : "";
  const image = await api.get<ImageAnswer>(`/images/${Image}/json${query}`).catch(ifRefused);
  // Before version 1.49 of its API, Docker ignores the query, and may describe another platform's image, which has labels of its own.
  const differ = (one?: string, other?: string): boolean => Boolean(one && other) && one !== other;
  return differ(image?.Architecture, platform?.architecture) || differ(image?.Variant, platform?.variant) ? null : image;
}
