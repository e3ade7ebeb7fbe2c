// What a container's sandbox record says about the other services of its Compose project.

/** The names in a project's Compose files, as one of its services sees them (src/docker/projects/outline.ts). */
export interface ComposeOutline {
  /** The services that share a network with it, and that every `docker compose up` starts. */
  readonly neighbours: readonly string[];
  /** Their other names there. */
  readonly aliases: readonly string[];
  /** All of the project's services. Absent: the files include others, which may have more. */
  readonly services?: readonly string[];
}

/** A service that another one has replaced (src/projects/renames.ts). */
export interface FormerService {
  readonly name: string;
  /** False: the new service has only appeared when this one went, so it may be unrelated. */
  readonly hasItsData: boolean;
}
