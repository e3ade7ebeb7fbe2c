// The way back if the files already have new network settings. Weft doesn't take the user's lines out. It hands Compose one more file,
// which has the settings that the project runs with.
import { forbidden } from "../../base/errors.ts";
import { shortId } from "../../base/text.ts";
import type { Resolved } from "../compose/compose.ts";
import { driversOf, type NetworkConfig, networksIn, sameDrivers } from "../compose/config.ts";
import { networkAsRunning, networkChanges } from "../compose/differences/networks.ts";
import { serviceAsRunning } from "../compose/differences/waiting.ts";
import { type Docker, type Network, serviceOf } from "../compose/docker.ts";
import type { Project } from "../compose/project.ts";
import { NAME_OPTION } from "./firewall.ts";
import type { Scope } from "./scope.ts";

const json = JSON.stringify;

/** `tag`: empty, or the one that keeps Compose from merging a value with the files. */
async function serviceLines(docker: Docker, { config }: Resolved, { containers }: Scope, tag: string): Promise<string[]> {
  const lines: string[] = [];
  for (const [name, container] of new Map(containers.map((one) => [serviceOf(one), one]))) {
    const running = serviceAsRunning(config, container, await docker.image(container.Image), true);
    const keys = (["labels", "networks"] as const).filter((key) => json(running[key] ?? {}) !== json(config.services[name]![key] ?? {}));
    if (keys.length > 0) lines.push(`  ${json(name)}:`, ...keys.map((key) => `    ${key}: ${tag} ${json(running[key])}`));
  }
  return lines.length === 0 ? [] : ["services:", ...lines];
}

/** The user may just have added the interface's present name to the files, for firewall rules. Those must also match after going back. */
function withInterfaceName(live: Network, { driver_opts: options }: NetworkConfig): Network {
  const name = `br-${shortId(live.Id)}`;
  return options?.[NAME_OPTION] === name ? { ...live, Options: { [NAME_OPTION]: name, ...live.Options } } : live;
}

/** Returns the text of that file. Null: the files need none. Throws if this Compose couldn't go back with it. */
export async function previousSettings(docker: Docker, project: Project, resolved: Resolved, scope: Scope): Promise<string | null> {
  const { compose, config, services } = resolved;
  const changed = scope.networks.flatMap(({ id, key, from, changes }) => {
    const live = project.networks.find(({ Id }) => Id === id);
    const defined = networksIn(config).get(key)!;
    return live !== undefined && (changes.length > 0 || !sameDrivers(driversOf(defined), from))
      ? { key, from, changes, defined, live: withInterfaceName(live, defined) }
      : [];
  });
  // On the bridge, Weft's labels have no effect.
  const mustReplace = scope.networks.some(({ from, changes }) => from.driver === "weft" || changes.length > 0);
  // Compose 1 has no tags, but replaces a network's definition anyway.
  const tag = mustReplace && !compose.isFirst ? "!override" : "";
  const networks = changed.map(({ key, from, changes, defined, live }) => {
    const definition =
      changes.length > 0
        ? networkAsRunning(defined, live)
        : { ...defined, driver: from.driver, ipam: { ...defined.ipam, driver: from.ipam } };
    return `  ${json(key)}: ${changes.length > 0 ? tag : ""} ${json(definition)}`;
  });
  const lines = [
    ...(networks.length > 0 ? ["networks:", ...networks] : []),
    ...(tag === "" ? [] : await serviceLines(docker, resolved, scope, tag)),
  ];
  if (lines.length === 0) return null;
  const text = `${lines.join("\n")}\n`;
  const previous = networksIn((await compose.config([...compose.invocation.files, { text }], services)).config);
  for (const { key, from, changes, live } of changed) {
    const isRestored =
      sameDrivers(driversOf(previous.get(key)), from) && (changes.length === 0 || networkChanges(previous.get(key)!, live).length === 0);
    if (!isRestored) throw forbidden(`Compose ${compose.version} couldn't restore the network ${live.Name} after a failure`);
  }
  return text;
}
