// Some reverse proxies take their routes from Docker's list of containers. They drop the route of a container that sleeps, so no visitor's
// request ever reaches Weft to wake it.
import type { SleepMode } from "../../records/records.ts";
import { isRunning, type Listed, userNetworksOf } from "../mirror/answers.ts";

interface Proxy {
  /** Matches its image's name or title. */
  readonly image: RegExp;
  /** Reports whether the container asks it for a route. `variables`: the names in the container's environment. */
  readonly hasRoute: (labels: Readonly<Record<string, string>>, variables: readonly string[]) => boolean;
  readonly dropsRouteIn: readonly SleepMode[];
}

const hasKey = (labels: object, pattern: RegExp): boolean => Object.keys(labels).some((key) => pattern.test(key));

const PROXIES: readonly Proxy[] = [
  {
    // traefik/whoami is an app.
    image: /(^|[\s/])traefik[:@\s]|\straefik$/i,
    hasRoute: (labels) => hasKey(labels, /^traefik\./i) && labels["traefik.enable"] !== "false",
    // It only notices a pause when any other container starts or ends (pkg/provider/docker/config.go).
    dropsRouteIn: ["stop", "pause"],
  },
  { image: /caddy/i, hasRoute: (labels) => hasKey(labels, /^caddy(_\d+)?(\.|$)/), dropsRouteIn: ["stop"] },
  { image: /nginx-proxy(?!-manager)|docker-gen/i, hasRoute: (_, variables) => variables.includes("VIRTUAL_HOST"), dropsRouteIn: ["stop"] },
];

const titleOf = ({ Image = "", Labels }: Listed): string => `${Image} ${Labels?.["org.opencontainers.image.title"] ?? ""}`;

function canReach(proxy: Listed, container: Listed): boolean {
  return proxy.HostConfig?.NetworkMode === "host" || userNetworksOf(proxy).some((name) => userNetworksOf(container).includes(name));
}

/** Returns the running proxy that would drop the container's route if it slept in this way. Labels that no proxy reads don't count. */
export function proxyThatDrops(
  container: Listed,
  variables: readonly string[],
  mode: SleepMode,
  all: readonly Listed[],
): Listed | undefined {
  const asked = PROXIES.filter(({ hasRoute, dropsRouteIn }) => dropsRouteIn.includes(mode) && hasRoute(container.Labels ?? {}, variables));
  const isAsked = (other: Listed): boolean => asked.some(({ image }) => image.test(titleOf(other)));
  return all.find((other) => other !== container && isRunning(other) && isAsked(other) && canReach(other, container));
}
