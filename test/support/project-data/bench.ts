// A project's folder, with stand-ins for all that `weft project data` and `share` ask: Compose, Docker's API and the daemon. Each gives the answer
// that the test has set. test/nightly/projects-owners.test.ts has the real ones.
import { once } from "node:events";
import { mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { Server, ServerCredentials, type sendUnaryData, status } from "@grpc/grpc-js";
import { onTestFinished } from "vitest";
import type { DescribeProjectResponse } from "../../../src/api/generated/weft/v1/DescribeProjectResponse.ts";
import type { PreviewDataRequest__Output } from "../../../src/api/generated/weft/v1/PreviewDataRequest.ts";
import type { PreviewDataResponse } from "../../../src/api/generated/weft/v1/PreviewDataResponse.ts";
import type { PreviewShareResponse } from "../../../src/api/generated/weft/v1/PreviewShareResponse.ts";
import { SERVICES } from "../../../src/api/proto.ts";
import type { Container, Network } from "../../../src/cli/compose/docker.ts";
import { VERSION } from "../../../src/config/defaults.ts";
import { type CliResult, cli } from "../cli.ts";
import { temporaryFolder } from "../folders.ts";

/** Answers `docker context inspect` and `docker compose`. */
const DOCKER = `#!/bin/sh
here=\${0%/*}
[ "$1" = context ] && exec /bin/echo "unix://$here/docker.sock"
[ -e "$here/config.json" ] || exit 1
[ "$2" = version ] && exec /bin/echo 2.40.3
echo "$*" >> "$here/calls"
exec /bin/cat "$here/config.json"
`;

export class PreviewBench {
  readonly #programs = realpathSync(temporaryFolder());
  /** The current folder during the test. */
  readonly folder = join(this.#programs, "shop");
  /** The paths of the volumes of each image that Docker has. */
  readonly images = new Map<string, readonly string[]>([["nginx", []]]);
  readonly containers: Container[] = [];
  readonly networks: Network[] = [];
  readonly requests: PreviewDataRequest__Output[] = [];
  answer: PreviewDataResponse = { host: "b" };
  /** Null: the daemon lacks the call. */
  sharing: PreviewShareResponse | null = {};
  layout: DescribeProjectResponse = {};
  /** The names in the calls of Share. */
  readonly shared: string[] = [];

  /** Everything ends with the test. */
  static async start(): Promise<PreviewBench> {
    const bench = new PreviewBench();
    writeFileSync(join(bench.#programs, "docker"), DOCKER, { mode: 0o755 });
    mkdirSync(bench.folder);
    const before = process.cwd();
    process.chdir(bench.folder);
    onTestFinished(() => process.chdir(before));
    await bench.#serveDocker();
    await bench.#serveDaemon();
    return bench;
  }

  #dockerAnswer(path: string): object | undefined {
    if (path === "/networks") return this.networks;
    if (path.startsWith("/containers/json")) return this.containers;
    const [, kind, name = ""] = /^\/(images|containers)\/(.*)\/json$/.exec(path) ?? [];
    if (kind === "containers") return this.containers.find(({ Id, Name }) => Id === name || Name === `/${name}`);
    const volumes = this.images.get(name);
    return volumes && { Config: { Volumes: Object.fromEntries(volumes.map((one) => [one, {}])) } };
  }

  async #serveDocker(): Promise<void> {
    const server = createServer((request, response) => {
      const answer = request.method === "GET" ? this.#dockerAnswer(request.url!) : undefined;
      response.writeHead(answer === undefined ? 404 : 200).end(JSON.stringify(answer ?? { message: "not found" }));
    });
    await once(server.listen(join(this.#programs, "docker.sock")), "listening");
    onTestFinished(() => void server.close());
  }

  async #serveDaemon(): Promise<void> {
    const server = new Server();
    const PreviewData = ({ request }: { request: PreviewDataRequest__Output }, done: sendUnaryData<PreviewDataResponse>): void => {
      this.requests.push(request);
      done(null, this.answer);
    };
    const PreviewShare = (_: unknown, done: sendUnaryData<PreviewShareResponse>): void =>
      this.sharing === null ? done({ code: status.UNIMPLEMENTED }) : done(null, this.sharing);
    const Describe = (_: unknown, done: sendUnaryData<DescribeProjectResponse>): void => done(null, this.layout);
    const Share = ({ request }: { request: { name: string } }, done: sendUnaryData<object>): void => {
      this.shared.push(request.name);
      done(null, {});
    };
    server.addService(SERVICES.project, { PreviewData, PreviewShare, Describe, Share });
    server.addService(SERVICES.node, { Version: (_: unknown, done: sendUnaryData<object>) => done(null, { version: VERSION }) });
    await promisify(server.bindAsync.bind(server))(`unix:${this.#programs}/weft.sock`, ServerCredentials.createInsecure());
    onTestFinished(() => server.forceShutdown());
  }

  /** Installs Compose, and sets what its `config` prints for the project `shop`. */
  resolvesTo(config: object): void {
    writeFileSync(join(this.#programs, "config.json"), JSON.stringify({ name: "shop", ...config }));
  }

  /** The arguments of the first `docker compose config`, with "." for the folder. */
  get firstComposeCall(): string {
    return readFileSync(join(this.#programs, "calls"), "utf8").split("\n")[0]!.replaceAll(this.folder, ".");
  }

  /** Runs `weft project data`. */
  run(...words: readonly string[]): Promise<CliResult> {
    return this.project("data", ...words);
  }

  /** Runs a subcommand of `weft project`. */
  project(...words: readonly string[]): Promise<CliResult> {
    return cli(["project", ...words], { socketPath: join(this.#programs, "weft.sock"), env: { PATH: this.#programs } });
  }
}
