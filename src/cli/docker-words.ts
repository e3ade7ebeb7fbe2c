// Commands and options that users of Docker and its swarm know but Weft doesn't have, with what to type instead. The error about an unknown
// word says so. Also for users of tc's netem.
import { commandIndex } from "./arguments.ts";

const ADD_MEMBERS = "add each member with `weft run -d --service NAME -- PROGRAM`";
const NO_PROGRAMS = `services don't start programs: leave it out, and ${ADD_MEMBERS}`;
const NO_IMAGES = "Weft has no images: `weft run -- PROGRAM` runs a program of this host";
const HOSTS_FILES = "programs see the files of this host, so leave it out";
const OWN_RIGHTS = "Weft only isolates the network, and the program otherwise has your privileges: leave it out";
const NO_LIMITS =
  "Weft only limits network traffic: start the program with `systemd-run --scope -p MemoryMax=1G weft run ...`, or a similar property";
const NO_FILES = "programs in sandboxes see the files of this host, so there is nothing to distribute";

interface Remedy {
  /** The command that the word belongs to: "service create". */
  readonly at: RegExp;
  readonly word: RegExp;
  readonly remedy: string;
}

const PROGRAM_OPTIONS =
  /^(-[etuw]|--(args|cap-|config|constraint|container-label|credential-spec|dns|entrypoint|env|force|generic-resource|group|host|image|init|isolation|limit-|log-|max-concurrent|mode$|mount|no-resolve-image|oom-score-adj|placement-pref|read-only|replicas|reserve-|restart-|rollback|secret|stop-signal|sysctl|tty|ulimit|update-|user|with-registry-auth|workdir).*)$/;

/** Commands that start a program in a sandbox, and those that create one for it. */
const STARTS = /^(run|create|exec|sandbox (create|exec))$/;

/** Options of `create` that `update` has as a pair, with their short forms. */
const PAIRS = { domain: "", password: "", publish: "|-p", network: "", alias: "", label: "|-l" };

const REMEDIES: readonly Remedy[] = [
  ...Object.entries(PAIRS).map(([name, short]) => ({
    at: name === "publish" ? /^((service|sandbox) )?update$/ : /^service update$/,
    word: new RegExp(`^(--${name}${short})(=|$)`),
    remedy: `use --${name}-add or --${name}-rm`,
  })),
  { at: /^domain$/, word: /^(add|create)$/, remedy: "domains belong to services: `weft service update --domain-add NAME SERVICE`" },
  { at: /^domain$/, word: /^(rm|remove|delete)$/, remedy: "domains belong to services: `weft service update --domain-rm NAME SERVICE`" },
  {
    at: /^(run|create|update|sandbox (create|update))$/,
    word: /^--(domain|sleep|wake-by|wake-timeout|password|auth)(=|$)/,
    remedy:
      "only services have this option: pass it to `weft service create NAME`, and add members with `weft run -d --service NAME -- PROGRAM`",
  },
  { at: /^(service)?$/, word: /^sleep$/, remedy: "`weft service update --sleep 10m NAME` lets the members of a service sleep when idle" },
  { at: /^(service)?$/, word: /^wake$/, remedy: "any client wakes a service, and `weft service update --no-sleep NAME` keeps it awake" },
  { at: STARTS, word: /^(-v|--(volume|mount|tmpfs|read-only|device|shm-size|storage-opt).*)$/, remedy: HOSTS_FILES },
  { at: STARTS, word: /^(--(entrypoint|pull|platform|disable-content-trust).*)$/, remedy: NO_IMAGES },
  {
    at: STARTS,
    word: /^(-w|--workdir)$/,
    remedy: "the program starts in your current folder: put `env -C FOLDER` before PROGRAM to change that",
  },
  { at: STARTS, word: /^(-u|--user)$/, remedy: "a sandbox has no user: `weft run` and `weft exec` have --user for their programs" },
  {
    at: STARTS,
    word: /^--group-add$/,
    remedy: "the program has your own groups: put `runuser -u USER -G GROUP --` before PROGRAM to change that",
  },
  {
    at: STARTS,
    word: /^--restart$/,
    remedy: "Weft doesn't restart programs: make `weft run` the command of a systemd service with Restart=",
  },
  { at: STARTS, word: /^--(privileged|cap-|security-opt|userns|pid$|ipc|uts|cgroup|runtime|isolation|init).*$/, remedy: OWN_RIGHTS },
  { at: STARTS, word: /^(-[cm]|--(memory|cpu|gpus|pids-limit|blkio|device-|kernel-memory|oom|ulimit).*)$/, remedy: NO_LIMITS },
  {
    at: STARTS,
    word: /^--(health|no-healthcheck).*$/,
    remedy: "only members of a service have health checks: `weft service create --health tcp:PORT NAME`, and `weft run --service NAME`",
  },
  { at: STARTS, word: /^--log-driver$/, remedy: "`weft run -d` stores the output, and `weft logs` shows it" },
  { at: STARTS, word: /^--stop-(signal|timeout)$/, remedy: "`weft stop` has --signal and --timeout" },
  {
    at: /^service$/,
    word: /^scale$/,
    remedy: "start another member with `weft run -d --service NAME -- PROGRAM`, or stop one with `weft stop MEMBER`",
  },
  { at: /^service$/, word: /^logs$/, remedy: "`weft service ps NAME` lists the members, and `weft logs MEMBER` shows the output of one" },
  { at: /^service$/, word: /^rollback$/, remedy: "previous settings aren't kept: set them again with `weft service update`" },
  {
    at: /^service (create|update)$/,
    word: /^--stop-grace-period$/,
    remedy: "--drain sets how long a member may take to finish its connections",
  },
  {
    at: /^service (create|update)$/,
    word: /^--(health-(cmd|start)|no-healthcheck)/,
    remedy: "use --health tcp:PORT or http:PORT/PATH",
  },
  {
    at: /^service update$/,
    word: /^--endpoint-mode$/,
    remedy: "the mode of a service can't be changed: remove the service, and create it again",
  },
  {
    at: /^service update$/,
    word: /^--(force|image)$/,
    remedy:
      "replace members one by one: start a new one with `weft run -d --service NAME -- PROGRAM`, and stop an old one with `weft stop MEMBER`",
  },
  { at: /^service (create|update)$/, word: PROGRAM_OPTIONS, remedy: NO_PROGRAMS },
  { at: /^service inspect$/, word: /^--pretty$/, remedy: "`weft service ls` and `weft service ps NAME` print tables" },
  { at: /^fault( add)?$/, word: /^--(rate|bandwidth)$/, remedy: "`weft sandbox update --bandwidth 5mbit SANDBOX` limits a sandbox's rate" },
  {
    at: /^fault( add)?$/,
    word: /^--(jitter|limit|reorder|duplicate|corrupt|distribution|gap|slot)$/,
    remedy: "a fault can only cut traffic, drop a percentage of it, or delay it by a fixed time: --loss 2% --delay 200ms",
  },
  { at: /^observe$/, word: /^[^-]/, remedy: "choose `weft observe on` or `weft observe off`" },
  { at: /^node$/, word: /^ps$/, remedy: "`weft service ps NAME` lists the members of a service with their hosts" },
  { at: /^cluster$/, word: /^unlock(-key)?$/, remedy: "managers aren't locked, and start without a key" },
  {
    at: /^cluster ca$/,
    word: /^--(ca-cert|ca-key|external-ca|cert-expiry)$/,
    remedy: "`weft cluster ca --rotate` creates a new key and certificate, which don't expire",
  },
  { at: /^cluster$/, word: /^update$/, remedy: "`weft node update` changes hosts; the rest is in the daemon's settings" },
  {
    at: /^cluster (join-)?token$/,
    word: /^--rotate$/,
    remedy: "`weft cluster token rm ID` revokes a token, and `weft cluster token worker` creates a new one",
  },
  { at: /^cluster init$/, word: /^--force-new-cluster$/, remedy: "`weft cluster recover` lets this manager serve the cluster" },
  { at: /^cluster (init|join)$/, word: /^--availability$/, remedy: "run `weft node update --availability drain self` afterwards" },
  { at: /^cluster (init|join)$/, word: /^--listen-addr$/, remedy: "set the port with the daemon's setting `cluster.port`" },
  {
    at: /^cluster (init|join)$/,
    word: /^--data-path-addr$/,
    remedy: "--advertise-address sets the address for all traffic between hosts",
  },
  { at: /^cluster init$/, word: /^--cert-expiry$/, remedy: "certificates of hosts don't expire" },
  { at: /^cluster init$/, word: /^--data-path-port$/, remedy: "set the port with the daemon's setting `vxlanPort`" },
  {
    at: /^$/,
    word: /^(stack|compose)$/,
    remedy: "create each service with `weft service create`, and add its members with `weft run -d --service NAME -- PROGRAM`",
  },
  { at: /^$/, word: /^container$/, remedy: "programs run in sandboxes: `weft run` starts one, and `weft sandbox` manages them" },
  ...["run", "logs", "port"].map((name) => ({ at: /^sandbox$/, word: new RegExp(`^${name}$`), remedy: `use \`weft ${name}\`` })),
  { at: /^(sandbox)?$/, word: /^(re)?start$/, remedy: "`weft exec SANDBOX -- PROGRAM` starts a program in an existing sandbox" },
  { at: /^(sandbox)?$/, word: /^kill$/, remedy: "`weft stop -s SIGKILL SANDBOX` kills a program immediately" },
  { at: /^$/, word: /^(config|secret|volume)$/, remedy: NO_FILES },
  { at: /^$/, word: /^(allowlists?|egress|firewall)$/, remedy: "use the label weft.egress, and `weft policy`" },
  { at: /^$/, word: /^(image|images|pull|push|build)$/, remedy: NO_IMAGES },
];

/** Returns commander's message. If Docker users know the unknown word, the remedy replaces the list of similar words. */
export function withRemedy(message: string, argv: readonly string[]): string {
  const [whole, word] = /^error: unknown (?:command|option) '([^']+)'/.exec(message) ?? [];
  if (whole === undefined) return /^error: too many arguments for 'create'/.test(message) ? withoutImage(message, argv) : message;
  const path = commandPath(argv, word!);
  const known = REMEDIES.find((one) => one.at.test(path) && one.word.test(word!));
  return known === undefined ? message : `${whole}: ${known.remedy}\n`;
}

/** `docker service create` ends with an image, and the program's arguments. */
const withoutImage = (message: string, argv: readonly string[]): string =>
  commandPath(argv) === "service create" ? `${message.trimEnd()} A service has no image: leave it out, and ${ADD_MEMBERS}\n` : message;

/** Returns the names of the commands before the word: "service create". */
function commandPath(argv: readonly string[], word?: string): string {
  const names: string[] = [];
  for (const name of argv.slice(Math.max(commandIndex(argv), 0), commandIndex(argv) + 2)) {
    if (name === word || name.startsWith("-")) break;
    names.push(name);
  }
  return names.join(" ");
}
