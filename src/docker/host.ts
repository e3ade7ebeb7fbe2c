// What the plugin needs from the controller. The models are the same: a container is a sandbox in a namespace created by Docker.
import type { CnmController } from "../controller/controller.ts";

export type DockerHost = Pick<
  CnmController,
  "networks" | "sandboxes" | "containers" | "engines" | "projects" | "doors" | "sleep" | "events" | "names"
>;
