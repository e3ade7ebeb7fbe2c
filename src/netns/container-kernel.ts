// The system calls with which Weft rearranges the interfaces that Docker has given a container (docker/gateway/gateways.ts).
import { closeSync, openSync, watch } from "node:fs";
import { type ContainerLayout, type Native, native } from "../ports/native.ts";

export type { ContainerLayout };

/** For the files that tell Weft that Docker is about to change a container's routes (docker/gateway/replaceable-routes.ts). */
export interface FileCalls extends Pick<Native, "leaseFile"> {
  /** Opens it for reading. */
  openFile(path: string): number;
  /** Also ends its lease. */
  closeFile(fd: number): void;
  /** Calls `run` when a process waits for any of the leases, until the returned function is called. */
  watchLeases(run: () => void): () => void;
  /** The same when the file changes. Throws if it doesn't exist. */
  watchFile(path: string, run: () => void): () => void;
}

type NamespaceCalls = Pick<
  Native,
  | "arrangeContainer"
  | "awaitContainer"
  | "closeComingNamespace"
  | "closeNamespace"
  | "links"
  | "namespaceInode"
  | "openNamespace"
  | "renameLink"
  | "setRouteMetrics"
  | "unplugVeth"
>;

export type ContainerKernel = NamespaceCalls & FileCalls;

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
  openFile: (path) => openSync(path, "r"),
  closeFile: closeSync,
  watchLeases(run) {
    process.on("SIGWINCH", run);
    return () => void process.off("SIGWINCH", run);
  },
  watchFile(path, run) {
    const watcher = watch(path, { persistent: false }, run).on("error", () => {});
    return () => watcher.close();
  },
};
