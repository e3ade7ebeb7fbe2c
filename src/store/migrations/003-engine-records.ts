// Completes what Weft stores about Docker and Kubernetes, and drops what nothing reads any more.
import { each, isObject, type JsonObject, type Migration, withoutKeys } from "./migration.ts";

/** Null stands for what a release didn't record. A network that was created for Docker's gets its name afterwards. */
const dockerNetwork = (stored: JsonObject): JsonObject => ({
  name: "",
  isRemoved: false,
  hasGateway: false,
  leavesByLan: null,
  isInternal: null,
  ...(stored.isOwn === true && { isNamed: false }),
  ...stored,
});

function installation(stored: JsonObject): JsonObject {
  if (!isObject(stored.networks)) return stored;
  const networks = Object.entries(stored.networks).map(([id, one]) => [id, isObject(one) ? dockerNetwork(one) : one]);
  return { ...stored, networks: Object.fromEntries(networks) };
}

export const engineRecords: Migration = {
  format: 3,
  *host(entries) {
    yield* each(entries, "docker/network/", dockerNetwork);
    yield* each(entries, "docker/engine/installation", installation);
    yield* each(entries, "docker/endpoint/", (stored) => ({ interfaceName: "", stopSignal: null, ...stored }));
    yield* each(entries, "docker/released/", () => ({}));
    yield* withoutKeys(entries, "docker/engine/spelling");
    yield* each(entries, "kubernetes/nodes/", (stored) => ({ createdAt: "", ...stored }));
    yield* each(entries, "kubernetes/pods/", (stored) => ({ createdAt: "", ...stored }));
    yield* each(entries, "kubernetes/services/", (stored) => ({ balancers: [], ...stored }));
  },
};
