// nft in a namespace of its own.
import { spawnSync } from "node:child_process";
import { afterAll, beforeAll, expect } from "vitest";
import { testNamespaces } from "../namespaces.ts";

export interface Nft {
  /** Of the namespace. */
  readonly path: string;
  /** Runs nft commands, which must succeed, and returns their output. */
  (commands: string): string;
}

/** For all tests in a file. Call it at the top. */
export function nftForFile(): Nft {
  const namespaces = testNamespaces();
  let path = "";
  beforeAll(async () => {
    path = await namespaces.create("nft");
  });
  afterAll(() => namespaces.removeAll());
  const nft = (input: string): string => {
    const { status, stdout, stderr } = spawnSync("nsenter", [`--net=${path}`, "nft", "-s", "-f", "-"], { input, encoding: "utf8" });
    expect([status, stderr]).toEqual([0, ""]);
    return stdout;
  };
  return Object.defineProperty(nft, "path", { get: () => path }) as Nft;
}
