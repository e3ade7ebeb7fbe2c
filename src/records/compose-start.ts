// How Compose was run when it created a container. It writes that into the container's labels.
import { basename, dirname, resolve } from "node:path";

/** The fields are those of ComposeStart in project.proto. */
export interface ComposeStart {
  readonly folder: string;
  /** Those of -f, or the default ones. */
  readonly files: string[];
  /** Those of --env-file. */
  readonly envFiles: string[];
}

/** The start of the name of a temporary folder, in which Weft hands texts to Compose. */
export const DRAFT_FOLDER = "weft-draft-";

/** Compose joins paths with commas, and doesn't escape those in the folder's name. */
function pathsIn(label: string, folder: string): string[] {
  const parts = folder === "" ? [label] : label.split(folder);
  return parts
    .map((part) => part.replaceAll(",", "\0"))
    .join(folder)
    .split("\0");
}

/** All paths are absolute. They are empty if the labels lack them. Standard input and Weft's drafts are left out, because they are gone. */
export function startOf(labels: Readonly<Record<string, string>> | null | undefined): ComposeStart {
  const label = (key: string): string => labels?.[`com.docker.compose.project.${key}`] ?? "";
  const folder = label("working_dir");
  const paths = (key: string): string[] =>
    pathsIn(label(key), folder)
      .filter((path) => path !== "" && basename(path) !== "-" && !basename(dirname(path)).startsWith(DRAFT_FOLDER))
      .map((path) => resolve(folder, path));
  return { folder, files: paths("config_files"), envFiles: paths("environment_file") };
}
