// The way back to Docker's bridge while the daemon is down. It is only printed: one step needs root, and nobody could check the result or
// go back.
import { orNull, unavailable, type WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { bracketed } from "../../net/text.ts";
import { runningWeftSettings } from "../compose/differences/waiting.ts";
import { type Container, networksOf, serviceOf, sharesNamespace } from "../compose/docker.ts";
import { ownValue } from "../compose/editing/source.ts";
import { readText } from "../compose/files.ts";
import { invocationFor } from "../compose/project.ts";
import { changingNetworks, composeLine, keyOf, LOSES_FILES, type Refused } from "./refusal.ts";
import { commandFor } from "./wish.ts";

/** A container's published ports, as in `docker run -p`. */
function portsOf({ HostConfig, NetworkSettings }: Container): string[] {
  return Object.entries(HostConfig.PortBindings ?? {}).flatMap(([port, asked]) => {
    const bindings = asked?.every(({ HostPort }) => /^[1-9]\d*$/.test(HostPort)) ? asked : (NetworkSettings.Ports?.[port] ?? []);
    return bindings.map(({ HostIp, HostPort }) => `${HostIp && `${bracketed(HostIp)}:`}${HostPort}:${port}`);
  });
}

function filesWithDriver({ project, wish, env }: Refused, keys: readonly string[]): string {
  const hasDriver = (path: string): boolean =>
    keys.some((key) => ownValue(path, readText(path) ?? "", ["networks", key, "driver"]) === "weft");
  return orNull(() => invocationFor(project, wish.files, env).files.filter(hasDriver).join(" and ")) || "its files";
}

/** Stopped services stay stopped, unless they may be asleep. Sidecars come after the containers that they name. */
function upLines(compose: string, containers: readonly Container[]): string[] {
  const isUp = (service: string): boolean =>
    containers.some((one) => serviceOf(one) === service && (one.State.Running || "weft.sleep" in runningWeftSettings(one)));
  return [false, true].flatMap((isSidecar) => {
    const members = containers.filter((one) => sharesNamespace(one) === isSidecar).map(serviceOf);
    return [true, false].flatMap((isRunning) => {
      const services = [...new Set(members)].filter((one) => isUp(one) === isRunning).sort();
      const scales = services.flatMap((name) => {
        const { length } = members.filter((one) => one === name);
        return length > 1 ? `--scale ${name}=${length}` : [];
      });
      const words = [isRunning ? "-d" : "--no-start", "--force-recreate --no-deps", ...scales, ...services.map(shellWord)];
      return services.length === 0 ? [] : `${compose} up ${words.join(" ")}`;
    });
  });
}

/** `error`: why the daemon can't be reached. */
export function withoutDaemon(refused: Refused, error: WeftError): WeftError {
  const { project, wish } = refused;
  const networks = changingNetworks(refused);
  if (networks.length === 0) return error;
  const names = networks.map(({ Name }) => Name);
  const containers = project.containers.filter((one) => sharesNamespace(one) || networksOf(one).some((name) => names.includes(name)));
  const ports = [...new Set(containers.flatMap(portsOf))].map((port) => `--release-port ${shellWord(port)}`);
  const compose = composeLine(refused);
  const steps = [
    `${compose} --profile '*' stop`,
    `docker network rm ${names.map(shellWord).join(" ")}`,
    ...(ports.length > 0 ? [`sudo weft daemon ${ports.join(" ")}`] : []),
    ...upLines(compose, containers),
  ];
  const lines = [
    error.message,
    `If it can't be started, project ${project.name} can go back by hand. Its domains and allowlists then end, and its subnet may change.`,
    LOSES_FILES,
    `Remove \`driver: weft\` from ${filesWithDriver(refused, networks.map(keyOf))}, also under \`ipam:\`, and any key that is then empty.`,
    "Then run this as the user who starts the project, with your usual variables. Docker waits for Weft, so it takes a minute or more:",
    ...steps.map((line) => `  ${line}`),
    `When the daemon runs again, \`${commandFor(project.name, wish)}\` tells it that this was on purpose.`,
  ];
  return unavailable(lines.join("\n"));
}
