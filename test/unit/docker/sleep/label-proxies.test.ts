import { expect, it } from "vitest";
import type { Listed } from "../../../../src/docker/mirror/answers.ts";
import { proxyThatDrops } from "../../../../src/docker/sleep/label-proxies.ts";
import type { SleepMode } from "../../../../src/records/records.ts";

const TRAEFIK = { "traefik.http.routers.app.rule": "Host(`app.example.com`)" };

function container(Image: string, more: Partial<Listed> = {}, network = "proxy"): Listed {
  return { Id: Image, Image, State: "running", NetworkSettings: { Networks: { [network]: {} } }, ...more } as Listed;
}

function droppingModes(Labels: Record<string, string>, variables: readonly string[], proxy: Listed): SleepMode[] {
  const app = container("app", { Labels });
  return (["stop", "pause"] as const).filter((mode) => proxyThatDrops(app, variables, mode, [app, proxy]) === proxy);
}

it.each([
  ["Traefik", TRAEFIK, [], container("traefik:v3"), ["stop", "pause"]],
  ["Traefik on the host's network", TRAEFIK, [], container("traefik", { HostConfig: { NetworkMode: "host" } }, "host"), ["stop", "pause"]],
  ["caddy-docker-proxy", { caddy_0: "app.example.com" }, [], container("lucaslorentz/caddy-docker-proxy"), ["stop"]],
  ["nginx-proxy", {}, ["VIRTUAL_HOST"], container("nginxproxy/nginx-proxy"), ["stop"]],
])("knows when %s drops a route", (_, labels, variables, proxy, modes) => {
  expect(droppingModes(labels, variables, proxy)).toEqual(modes);
});

it.each([
  ["Traefik is stopped", TRAEFIK, container("traefik", { State: "exited" })],
  ["Traefik is on another network", TRAEFIK, container("traefik", {}, "other")],
  ["Traefik is told to ignore it", { ...TRAEFIK, "traefik.enable": "false" }, container("traefik")],
  ["its neighbour is only an app of Traefik's makers", TRAEFIK, container("traefik/whoami")],
  ["it has no label for Traefik", {}, container("traefik")],
  ["its labels are left over from another proxy", TRAEFIK, container("caddy")],
])("lets a container sleep if %s", (_, labels, proxy) => {
  expect(droppingModes(labels, [], proxy)).toEqual([]);
});
