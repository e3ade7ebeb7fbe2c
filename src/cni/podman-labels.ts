// Finds the labels of podman's containers, which podman doesn't tell its plugins. Its API only answers once the container has started.
import type { CnmController } from "../controller/controller.ts";
import { exposedPorts, type LabelledContainer, sortLabels } from "../docker/labels.ts";
import type { DockerApi } from "../docker/mirror/api.ts";
import { COMPOSE_LABELS, type Labels, ONE_OFF_LABEL, SERVICE_LABEL, wantsService } from "../projects/labels.ts";
import type { SandboxRecord } from "../records/records.ts";

/** The verdict on each label is stored with the sandbox, and the image can't be removed while the container exists. */
const UNSTORED = {
  givenLabels: () => undefined,
  setGivenLabels: async () => {},
  boot: "",
  predecessors: new Map(),
  setPredecessor: async () => {},
};

const isWefts = (key: string): boolean => key.startsWith("weft.");

/** Policies have never seen podman's labels, so others stay out. */
const ownOf = (labels: Labels | null): Labels =>
  Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => isWefts(key) || key.startsWith("com.docker.compose.")));

/** `prepare`: called before the container joins a service. */
export async function applyPodmanLabels(
  api: DockerApi,
  host: CnmController["containers"],
  { id, engine, container }: SandboxRecord,
  prepare: () => Promise<void>,
): Promise<void> {
  const answer = await api.get<LabelledContainer>(`/containers/${container!.id}/json`);
  const own = ownOf(answer.Config.Labels);
  const { labels: given, doubtful } = await sortLabels(api, UNSTORED, container!.id, { ...answer, Config: { Labels: own } });
  const isKept = (key: string): boolean => isWefts(key) || [...COMPOSE_LABELS, ONE_OFF_LABEL].includes(key);
  const labels = Object.fromEntries(Object.entries(given).filter(([key]) => isKept(key)));
  const present = host.list().find((one) => one.id === id);
  if (present === undefined) return;
  // Its network's allowlist has a wider meaning if the container is from before an upgrade.
  const created = answer.Created === undefined ? {} : { containerCreatedAt: answer.Created };
  if (Object.keys(own).length === 0) return await host.label(id, present.labels, created);
  await host.label(id, { ...labels, ...present.labels }, { ...created, exposed: exposedPorts(answer), ...(doubtful && { doubtful }) });
  await host.applyListLabels(id, answer.Created);
  await prepare();
  if (wantsService({ labels, ...(engine && { engine }) })) await host.applyDomainLabel(id);
  else if (labels[SERVICE_LABEL] && present.service === null) await host.enlist(id, labels[SERVICE_LABEL]);
}
