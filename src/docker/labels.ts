// Finds the labels that a container got from the user who runs it. Docker lists them together with those of the image, whose author may
// have chosen them to be admitted by a policy, to join a service, to claim a domain, or to answer for another container's name. So a label
// with the same value as in the image doesn't count.
import type { Logger } from "../base/log.ts";
import { COMPOSE_LABELS } from "../controller/views/domain-labels.ts";
import { type DockerApi, DockerRefusal } from "./api.ts";

export type Labels = Readonly<Record<string, string>>;

/** Compose sets it for each container, and for no image. */
const COMPOSE_HASH_LABEL = "com.docker.compose.config-hash";

interface ImageAnswer {
  readonly Config?: { readonly Labels?: Labels | null } | null;
}

export interface LabelledContainer {
  readonly Name: string;
  /** The image's id. */
  readonly Image: string;
  /** For an image with several platforms: the one that the container uses. */
  readonly ImageManifestDescriptor?: { readonly platform?: object | null } | null;
  readonly Config: { readonly Labels: Labels | null };
}

/** Leaves out labels that the image has with the same value, because nobody can tell who set them. */
export async function givenLabels(api: DockerApi, container: LabelledContainer, log: Logger): Promise<Labels> {
  const labels = Object.entries(container.Config.Labels ?? {});
  if (labels.length === 0) return {};
  const { platform } = container.ImageManifestDescriptor ?? {};
  const query = platform ? `?platform=${encodeURIComponent(JSON.stringify(platform))}` : "";
  try {
    const { Config } = await api.get<ImageAnswer>(`/images/${container.Image}/json${query}`);
    const ofImage = new Map(Object.entries(Config?.Labels ?? {}));
    const isGiven = ([key, value]: readonly [string, string]): boolean => ofImage.get(key) !== value;
    // Compose also writes its project and service into the images that it builds.
    const isOfCompose = labels.some((label) => label[0] === COMPOSE_HASH_LABEL && isGiven(label));
    return Object.fromEntries(labels.filter((label) => isGiven(label) || (isOfCompose && COMPOSE_LABELS.includes(label[0]))));
  } catch (error) {
    if (!(error instanceof DockerRefusal)) throw error;
    log.warn(
      { container: container.Name, reason: error.message },
      "ignoring all labels of a container, because Docker doesn't say which of them come from its image: create the container again from an image that still exists",
    );
    return {};
  }
}
