// Portable hosts in a cluster. They are ordinary workers, but they only manage other portable hosts: a manager of Linux hosts gets their
// certificates with Caddy and may run etcd, and a portable daemon can do neither.
import { forbidden } from "../base/errors.ts";
import { PORTABLE } from "./host-traits.ts";
import type { NodeRow } from "./rows.ts";

type Host = Pick<NodeRow, "name" | "role"> & { readonly features?: readonly string[] };

export const isPortable = ({ features }: Pick<Host, "features">): boolean => features?.includes(PORTABLE) === true;

/** Throws if the host, in this role, would make a portable host the manager of a Linux host. */
export function refusePortableManager(host: Host, others: Iterable<Host>): void {
  if (isPortable(host)) {
    const linux = host.role === "manager" ? [...others].find((one) => !isPortable(one)) : undefined;
    if (linux === undefined) return;
    throw forbidden(`host ${host.name} is portable, so it can't manage Linux hosts such as ${linux.name}: let it be a worker`);
  }
  const manager = [...others].find((one) => one.role === "manager" && isPortable(one));
  if (manager === undefined) return;
  throw forbidden(
    `manager ${manager.name} is portable, so it can't manage the Linux host ${host.name}: run \`weft cluster init\` on a Linux host, and let the portable hosts join that cluster`,
  );
}
