// The lease on a container's /etc/hosts. test/e2e/docker-ports.test.ts shows that it makes the real Docker wait.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ReplaceableRoutes } from "../../../../src/docker/gateway/replaceable-routes.ts";
import type { DataRoot } from "../../../../src/docker/mirror/files/data-root.ts";
import { containerKernel } from "../../../../src/netns/container-kernel.ts";

const PATH = "/run/docker/netns/0123456789ab";
const ROUTES = [{ mac: "02:00:00:00:00:01", gateway: "10.0.0.1", isReplaceable: true }];

let routes: ReplaceableRoutes;
let hasWriter: boolean;
let isLeased: boolean;

beforeEach(() => {
  vi.useFakeTimers();
  [hasWriter, isLeased] = [false, false];
  const leaseFile = (): boolean => {
    isLeased = !hasWriter;
    return isLeased;
  };
  routes = new ReplaceableRoutes({
    records: { network: () => undefined },
    // Any file can stand for /etc/hosts.
    files: { storePath: null, read: () => import.meta.filename } as unknown as DataRoot,
    kernel: { ...containerKernel, leaseFile, setRouteMetrics: async () => {} },
  });
});

afterEach(() => {
  routes.forget(PATH);
  vi.useRealTimers();
});

const keep = (): Promise<void> => routes.keep(PATH, ROUTES, async () => {});

async function finishWriting(): Promise<void> {
  await vi.advanceTimersByTimeAsync(50);
  expect(isLeased).toBe(false);
  hasWriter = false;
  await vi.runAllTimersAsync();
}

it("takes the lease again after a write that wasn't for a new network", async () => {
  await keep();
  hasWriter = true;
  process.emit("SIGWINCH");
  await finishWriting();
  expect(isLeased).toBe(true);
});

it("takes the lease when a writer that came first has closed the file", async () => {
  hasWriter = true;
  await keep();
  await finishWriting();
  expect(isLeased).toBe(true);
});

it("takes no lease for a container that has left meanwhile", async () => {
  hasWriter = true;
  await keep();
  routes.forget(PATH);
  await finishWriting();
  expect(isLeased).toBe(false);
});
