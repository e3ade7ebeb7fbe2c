// How Compose was run when it created a container. It writes that into the container's labels.
import { resolve } from "node:path";

/** The fields are those of ComposeStart in project.proto. */
export interface ComposeStart {
  readonly folder: string;
  /** Those of -f, or the default ones. */
  readonly files: string[];
  /** Those of --env-file. */
  readonly envFiles: string[];
}

/** All paths are absolute. They are empty if the labels lack them. */
export function startOf(labels: Readonly<Record<string, string>> | null | undefined): ComposeStart {
  const label = (key: string): string => labels?.[`com.docker.compose.project.${key}`] ?? "";
  const folder = label("working_dir");
  const paths = (key: string): string[] =>
    label(key)
      .split(",")
      .flatMap((path) => (path === "" ? [] : resolve(folder, path)));
  return { folder, files: paths("config_files"), envFiles: paths("environment_file") };
}
