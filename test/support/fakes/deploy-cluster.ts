// Rows for tests of the permission to deploy.
import { type EndpointRow, readService, type ServiceRow } from "../../../src/cluster/rows.ts";
import type { ServiceRecord } from "../../../src/records/records.ts";
import type { Json } from "../../../src/store/store.ts";
import { idOf } from "./cluster.ts";

export const site = (name: string): Pick<ServiceRecord, "domains"> => ({
  domains: [{ name: `${name}.example.com`, path: "", port: null, protocol: "http", redirect: null }],
});

/** A service without VIPs, which managers don't need. `life` distinguishes it from earlier ones of that name. */
export function serviceRow(name: string, more: Partial<ServiceRecord> = {}, life = 0): ServiceRow {
  const usual = {
    createdAt: "",
    cluster: true,
    labels: {},
    mode: "vip",
    affinity: false,
    prefersNear: false,
    aliases: [],
    health: null,
    drainMs: 0,
    ports: [],
  };
  return readService({ service: { id: idOf(`${name} ${life}`), name, ...usual, ...more }, vips: [] } as unknown as Json);
}

export const memberOf = ({ service }: ServiceRow): NonNullable<EndpointRow["member"]> => ({
  ...{ service: service.id, weight: 1, state: "serving", reach: [4] },
});
