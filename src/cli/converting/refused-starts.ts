// Refuses a change after which the daemon wouldn't start one of the containers, before the project is stopped for nothing. The daemon's
// rules are in docker/gateway/join.ts, and in identity.ts and lists.ts of docker/containers.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../base/errors.ts";
import { parted } from "../../base/phrase.ts";
import { shellWord } from "../../base/shell-word.ts";
import { AUDIT_LABEL, isAudit } from "../../policy/audit.ts";
import { missingUnits } from "../../projects/time-units.ts";
import { GATEWAY, hasList, type Lists, lackingGateway, type Placed } from "../allowlists/bypasses.ts";
import { changesOfConfig } from "../allowlists/compose-files.ts";
import type { Layout, Network } from "../allowlists/project.ts";
import { type Config, networksIn, weftSettingsOf } from "../compose/config.ts";
import { serviceAsRunning } from "../compose/differences/waiting.ts";
import { type Container, serviceOf } from "../compose/docker.ts";
import { UsageError } from "../errors.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type NetworkChange, type Scope, willRun } from "./scope.ts";

interface Obstacle {
  /** To follow "because". */
  readonly why: string;
  readonly advice: readonly string[];
}

const AGAIN = "run this command again";
/** With these options, Weft may publish the ports itself, so that Docker adds no veth (docker/gateway/path.ts). */
const BINDS_PORTS = /^com\.docker\.network\.bridge\.(host_binding_ipv4|gateway_mode_ipv[46])$/;

/** The networks of the project's containers as they will be. Throws UsageError for a mistake in a list. */
function plannedNetworks(layout: Layout, config: Config, recreated: readonly NetworkChange[]): (Network & Lists)[] {
  return layout.networks.map((live) => {
    const change = recreated.find(({ name }) => name === live.name);
    const defined = change === undefined ? { driver_opts: live.options, internal: live.internal } : networksIn(config).get(change.key)!;
    const driver = change?.to.driver ?? live.driver;
    const networks = driver === "weft" ? { [live.name]: defined } : {};
    const settings = changesOfConfig({ services: {}, networks }).changes.networks.get(live.name);
    return { ...live, ...settings, driver, internal: defined.internal ?? false };
  });
}

function gatewayAdvice(lacking: readonly Network[], recreated: readonly NetworkChange[]): string[] {
  const line = `  driver_opts: { ${GATEWAY}: "true" }`;
  const own = recreated.find(({ name }) => lacking.some((one) => one.name === name));
  if (own !== undefined) return [`Add this line to the network ${own.key} in the project's file, and ${AGAIN}:`, line];
  const { name } = lacking[0]!;
  return [`Add this line to the network ${name}, run \`weft project apply --network ${shellWord(name)}\`, and ${AGAIN}:`, line];
}

/** Says what would get around the service's own lists. `hasOlderRules`: the refusals of version 0.8.0 don't apply to it. */
function bypassOf(placed: Placed, hasOlderRules: boolean, recreated: readonly NetworkChange[]): Obstacle | null {
  const { service, lists, networks, hasNetAdmin } = placed;
  const ways = networks.filter(({ internal }) => !internal);
  const cannot = `Weft wouldn't start ${service.name}, whose allowlist`;
  const leaving = ({ name }: Network): string[] => [`Take ${service.name} off the network ${name}, deploy that, and ${AGAIN}.`];
  if (lists.egress !== undefined && ways.length > 0 && ways.every(({ driver }) => driver === "bridge")) {
    const advice = [`Also connect ${service.name} to a network of the project that isn't internal, deploy that, and ${AGAIN}.`];
    return { why: `${cannot} can't restrict its only way out, Docker's network ${ways[0]!.name}`, advice };
  }
  if (hasOlderRules) return null;
  const lan = ways.find(({ driver }) => ["macvlan", "ipvlan"].includes(driver));
  if (lan !== undefined) return { why: `${cannot} can't restrict Docker's ${lan.driver} network ${lan.name}`, advice: leaving(lan) };
  const throughVeth = `${cannot} it or a sidecar could get around with NET_ADMIN, through the veth`;
  const bridge = networks.find(({ driver }) => driver === "bridge");
  if (hasNetAdmin && bridge !== undefined) return { why: `${throughVeth} on Docker's network ${bridge.name}`, advice: leaving(bridge) };
  const lacking = lackingGateway(placed);
  if (lacking.length === 0 || lacking.some(({ options }) => Object.keys(options).some((key) => BINDS_PORTS.test(key)))) return null;
  return { why: `${throughVeth} that Docker adds for its ports`, advice: gatewayAdvice(lacking, recreated) };
}

/** A service only keeps the rules from before an upgrade while its settings stay. */
async function keepsSettings({ docker }: Request, config: Config, container: Container): Promise<boolean> {
  const running = serviceAsRunning(config, container, await docker.image(container.Image), false);
  return isDeepStrictEqual(weftSettingsOf(running), weftSettingsOf(config.services[serviceOf(container)]!));
}

/** Throws UsageError or INVALID_ARGUMENT for a mistake in a list or in `weft.audit`. */
async function obstaclesOf(
  request: Request,
  config: Config,
  recreated: readonly NetworkChange[],
  container: Container,
): Promise<Obstacle[]> {
  const { layout } = request.facts;
  const key = serviceOf(container);
  const service = layout.services.find(({ name }) => name === `${request.project.name}/${key}`);
  const networks = plannedNetworks(layout, config, recreated).filter(({ name }) => service?.networks.includes(name));
  if (service === undefined || !networks.some(({ driver }) => driver === "weft")) return [];
  const defined = config.services[key]!;
  const lists = changesOfConfig({ services: { [key]: defined } }).changes.services.get(key) ?? {};
  const hasOlderRules = service.hasOlderRules && (await keepsSettings(request, config, container));
  const withoutUnits = (hasOlderRules ? [] : missingUnits(defined.labels ?? {})).map((phrase): Obstacle => {
    const [why, advice] = parted(phrase, "compose");
    return { why: `Weft wouldn't start ${service.name}: ${why}`, advice: [`For ${service.name}, ${advice}. Then ${AGAIN}.`] };
  });
  if (!hasList(lists) || isAudit(defined.labels?.[AUDIT_LABEL])) return withoutUnits;
  const stack = layout.services.filter(({ name, sharesWith }) => [name, sharesWith].includes(service.name));
  const hasNetAdmin = !layout.trustsContainers && stack.some(({ netAdmin }) => netAdmin);
  const bypass = bypassOf({ service, lists, networks, hasNetAdmin }, hasOlderRules, recreated);
  return bypass === null ? withoutUnits : [...withoutUnits, bypass];
}

function asObstacle(error: unknown): Obstacle[] {
  const isMistake = error instanceof UsageError || (error instanceof WeftError && error.code === "INVALID_ARGUMENT");
  if (!isMistake) throw error;
  return [{ why: `a setting is invalid (${error.message})`, advice: [`Correct it, and ${AGAIN}.`] }];
}

/** Throws if the daemon would refuse a container that is to run afterwards. */
export async function requireAcceptedStarts(request: Request, config: Config, scope: Scope): Promise<void> {
  const recreated = scope.networks.filter(({ isKept }) => !isKept);
  const starting = scope.containers.filter((one) => willRun(request.facts, scope, one));
  const found = await Promise.all(starting.map((one) => obstaclesOf(request, config, recreated, one).catch(asObstacle)));
  const obstacles = found.flat();
  if (obstacles.length === 0) return;
  const advice = new Set(obstacles.map((one) => one.advice.join("\n")));
  throw refusal(request.project, [...new Set(obstacles.map(({ why }) => why))], [...advice]);
}
