// Which hosts of a cluster may deploy: their containers' labels can have domains and published ports, and their containers get visitors.
// manager/deploy-rule.ts applies this to the rows.
//
// The permission is a label of the host, like the one for front doors. Only administrators change labels. The services that a host
// served when its cluster got this rule are a label too. It has their names, so it still holds after `docker compose down` and `up`.
import { hasDomains, loginsOf } from "../records/domains.ts";
import { mayBeDoor } from "../records/doors.ts";
import type { ServiceRecord } from "../records/records.ts";
import type { EndpointRow, NodeRow } from "./rows.ts";

/** "on" */
export const DEPLOY_LABEL = "weft.deploy";
/** "login,shop-web" */
export const ADMITTED_LABEL = "weft.admitted";

export type Permitted = Pick<NodeRow, "role" | "labels">;

/** Managers and front doors can read the visitors' requests anyway. */
export const mayDeploy = (node: Permitted): boolean => node.labels[DEPLOY_LABEL] === "on" || node.role === "manager" || mayBeDoor(node);

/** The names of the services that had members on the host when the cluster's managers began to require the permission. */
export const admittedTo = ({ labels }: Permitted): string[] => labels[ADMITTED_LABEL]?.split(",") ?? [];

/** Reports whether the host's sandboxes may be members of the service, even if that requires the permission. */
export const isAdmitted = (node: Permitted, service: Pick<ServiceRecord, "name">): boolean =>
  mayDeploy(node) || admittedTo(node).includes(service.name);

/** The labels after `--deploy on` or `off`. Both replace what the host was admitted to. */
export function withDeploy(labels: NodeRow["labels"], isOn: boolean): NodeRow["labels"] {
  const { [DEPLOY_LABEL]: _, [ADMITTED_LABEL]: __, ...others } = labels;
  return isOn ? { ...others, [DEPLOY_LABEL]: "on" } : others;
}

/** The services that require the permission: those of projects that get visitors, and those that decide on visitors' logins. */
export function restrictedAmong(services: readonly ServiceRecord[]): ServiceRecord[] {
  const logins = new Set(services.flatMap(loginsOf).map(({ service }) => service));
  return services.filter((one) => logins.has(one.name) || (one.project !== undefined && (hasDomains(one) || one.ports.length > 0)));
}

/** The row as its host has published it. */
export function asPublished(row: EndpointRow): EndpointRow {
  if (row.withheld === undefined) return row;
  const { withheld, ...rest } = row;
  const { member, project, composeName } = withheld;
  return {
    ...rest,
    ...(member && { member }),
    ...(project !== undefined && { project }),
    ...(composeName !== undefined && { composeName }),
  };
}
