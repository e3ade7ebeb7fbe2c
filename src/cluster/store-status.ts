// Where the cluster state is, as far as this host knows.
import type { ClusterStoreStatus, EtcdMemberStatus } from "./admin.ts";
import type { Agent } from "./member/agent.ts";
import type { SharedStore } from "./rows.ts";
import { servingNode } from "./status.ts";

/** `askMembers`: asks each member of an etcd. Absent: this host can't. */
export async function storeStatusOf(
  agent: Agent,
  askMembers: ((store: SharedStore) => Promise<readonly EtcdMemberStatus[]>) | undefined,
): Promise<ClusterStoreStatus> {
  const { replica, isManager, shared, serving } = agent;
  const etcd = replica.cluster?.store ?? null;
  const members = etcd !== null && isManager && askMembers !== undefined ? await askMembers(etcd) : [];
  // The row names only the first member if the managers run etcd themselves.
  const endpoints = etcd?.managed !== undefined && members.length > 0 ? members.map(({ endpoint }) => endpoint) : etcd?.endpoints;
  return {
    node: etcd === null ? (servingNode(agent)?.name ?? "") : "",
    etcd: etcd === null ? null : { ...etcd, endpoints: endpoints! },
    id: replica.store.split("/", 1)[0]!,
    revision: replica.revision,
    serves: serving !== null,
    trouble: shared?.lastError ?? "",
    members,
  };
}
