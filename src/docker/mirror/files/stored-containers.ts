import { z } from "zod";
import { containerFile, type DataRoot, orNull, type Root } from "./data-root.ts";

const configFile = z.object({
  Name: z.string(),
  State: z.object({ Running: z.boolean() }),
  NetworkSettings: z.object({ Networks: z.record(z.string(), z.object({ NetworkID: z.string().nullish() }).nullish()).nullish() }),
});

export interface ListedContainer {
  readonly id: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** Docker's ids. Before a container's first start, they may be empty. */
  readonly networks: readonly string[];
}

function readListed(root: Root, id: string): ListedContainer {
  const { Name, State, NetworkSettings } = containerFile(root, id, "config.v2.json", configFile);
  const networks = Object.values(NetworkSettings.Networks ?? {}).map((one) => one?.NetworkID ?? "");
  return { id, name: Name.replace(/^\//, ""), isRunning: State.Running, networks };
}

/** Null: Docker's files weren't found. A container without readable files is being created or removed, and Docker can't start it. */
export const listStored = (files: DataRoot): ListedContainer[] | null =>
  orNull(() => {
    const root = files.findRoot();
    return root.containers().flatMap((id) => orNull(() => readListed(root, id)) ?? []);
  });

/** The name of the container with this namespace. Null: the files don't say. */
export const containerNameIn = (files: DataRoot, namespacePath: string): string | null =>
  orNull(() => files.read(namespacePath, ({ root, sandbox }) => readListed(root, sandbox.Cid).name));
