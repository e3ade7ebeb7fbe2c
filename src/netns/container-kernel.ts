// The system calls with which Weft rearranges the interfaces that Docker has given a container (docker/gateway/gateways.ts).
import { type ContainerLayout, type Native, native } from "../ports/native.ts";

export type { ContainerLayout };

export type ContainerKernel = Pick<
  Native,
  | "arrangeContainer"
  | "awaitContainer"
  | "closeComingNamespace"
  | "closeNamespace"
  | "leaseFile"
  | "links"
  | "namespaceInode"
  | "openNamespace"
  | "renameLink"
  | "setRouteMetrics"
  | "unplugVeth"
>;

/** The addon is only loaded by the first call. */
export const containerKernel: ContainerKernel = {
  arrangeContainer: (layout) => native().arrangeContainer(layout),
  awaitContainer: (layout, macs, timeoutMs) => native().awaitContainer(layout, macs, timeoutMs),
  closeComingNamespace: (path, held, name, timeoutMs) => native().closeComingNamespace(path, held, name, timeoutMs),
  closeNamespace: (path, isWhole) => native().closeNamespace(path, isWhole),
  leaseFile: (fd) => native().leaseFile(fd),
  links: (path) => native().links(path),
  namespaceInode: (path) => native().namespaceInode(path),
  openNamespace: (path) => native().openNamespace(path),
  renameLink: (name, newName) => native().renameLink(name, newName),
  setRouteMetrics: (path, routes) => native().setRouteMetrics(path, routes),
  unplugVeth: (index, peer) => native().unplugVeth(index, peer),
};
