// Everything that Weft can see of a dockerd: its process, socket, settings and files. The simulation replaces it (test/support/dockerd).
import { request } from "node:http";
import { onAbort } from "../../base/waiting.ts";
import { dockerdPid, hasDockerEnded, isDockerRunning, isDockerStopping, namespaceOfDocker, noteDockerRuns } from "../../netns/dockerd.ts";
import { findRoot, type Root } from "./files/data-root.ts";
import { type DockerSettings, settingsOf } from "./settings.ts";

export interface Response {
  readonly status: number;
  readonly body: AsyncIterable<string>;
}

export interface Dockerd {
  /** Null: its process wasn't found. */
  pid(): number | null;
  // src/netns/dockerd.ts explains these five.
  isRunning(): boolean;
  isStopping(): boolean;
  hasEnded(): boolean;
  noteRuns(): void;
  locate(sandboxKey: string): string;
  settings(): DockerSettings;
  /** Throws if its files can't be found. */
  root(): Root;
  request(method: string, path: string, body: object | undefined, signal: AbortSignal): Promise<Response>;
}

export const dockerdAt = (socketPath: string, pid = (): number | null => dockerdPid(socketPath)): Dockerd => ({
  pid,
  isRunning: () => isDockerRunning(socketPath),
  isStopping: () => isDockerStopping(socketPath),
  hasEnded: () => hasDockerEnded(socketPath),
  noteRuns: () => noteDockerRuns(socketPath),
  locate: (sandboxKey) => namespaceOfDocker(socketPath, sandboxKey),
  settings: () => settingsOf(pid()),
  root: () => findRoot(pid()),
  request: (method, path, body, signal) =>
    new Promise((resolve, reject) => {
      const headers = body === undefined ? {} : { "Content-Type": "application/json" };
      const asking = request({ socketPath, method, path, headers, agent: false }, (answer) =>
        resolve({ status: answer.statusCode ?? 0, body: answer.setEncoding("utf8") }),
      );
      void onAbort(signal, () => asking.destroy(signal.reason));
      asking.on("error", reject).end(body && JSON.stringify(body));
    }),
});
