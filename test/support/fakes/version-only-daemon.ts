// A daemon of any version, at a socket of its own. It tells its version, notes the calls of NodeService.Status and EventService.Watch, and
// lacks all others.
import { join } from "node:path";
import { promisify } from "node:util";
import { Server, ServerCredentials, type ServerWritableStream, type sendUnaryData } from "@grpc/grpc-js";
import { onTestFinished } from "vitest";
import { SERVICES } from "../../../src/api/proto.ts";
import { temporaryFolder } from "../folders.ts";

export interface VersionOnlyDaemon {
  readonly socketPath: string;
  /** The methods that were called, in order. */
  readonly calls: readonly string[];
  stop(): Promise<void>;
}

/** It ends with the test. */
export async function versionOnlyDaemon(version: string, socketPath = join(temporaryFolder(), "weft.sock")): Promise<VersionOnlyDaemon> {
  const calls: string[] = [];
  const answering = (method: string, answer: object) => (_: unknown, done: sendUnaryData<object>) => {
    calls.push(method);
    done(null, answer);
  };
  const Watch = (call: ServerWritableStream<object, object>): void => {
    calls.push("Watch");
    call.end();
  };
  const server = new Server();
  server.addService(SERVICES.node, { Version: answering("Version", { version }), Status: answering("Status", {}) });
  server.addService(SERVICES.event, { Watch });
  await promisify(server.bindAsync.bind(server))(`unix:${socketPath}`, ServerCredentials.createInsecure());
  onTestFinished(() => server.forceShutdown());
  return { socketPath, calls, stop: promisify(server.tryShutdown.bind(server)) };
}
