// The rows for what a container gets from its host, Docker's `HostConfig`.
import { posix } from "node:path";
import { volumesOf } from "../../config.ts";
import type { Container } from "../../docker.ts";
import { valueAt } from "../../editing/values.ts";
import { fieldsOf } from "../../without-compose.ts";
import { listOf, numberOf, pairsOf, type Row, type Rows, type Subject, setOf, textOf, textsOf } from "./row.ts";

const SHM_BYTES = 64 * 1024 * 1024;

const capabilitiesOf = (value: unknown): string[] => setOf(textsOf(value).map((one) => one.toUpperCase().replace(/^CAP_/, "")));

/** A setting that Compose passes on as it is. `field`: in HostConfig. */
function passed(key: string, field: string, form: (value: unknown) => unknown): [string, Row] {
  return [key, ({ service, container }) => ({ inFiles: form(service[key]), running: form(container.HostConfig[field]) })];
}

/** A limit that `deploy.resources` overrides. */
function limit(key: string, path: string, field: string, factor = 1): [string, Row] {
  return [
    key,
    ({ service, container }) => ({
      inFiles: numberOf(valueAt(service.deploy, ["resources", ...path.split(".")]) ?? service[key]),
      // Compose computes with floats of 32 bits.
      running: factor === 1 ? numberOf(container.HostConfig[field]) : Number((numberOf(container.HostConfig[field]) / factor).toFixed(4)),
    }),
  ];
}

/** A setting for which Docker chooses one of several values if the files have none. */
function chosen(key: string, field: string, usual: (subject: Subject) => readonly unknown[]): [string, Row] {
  return [
    key,
    (subject) => {
      const running = subject.container.HostConfig[field] ?? "";
      const given = subject.service[key];
      return { inFiles: textOf(given ?? (usual(subject).includes(running) ? running : "")), running: textOf(running) };
    },
  ];
}

/** Docker knows the other container by its id, so only the kind of reference is compared. */
function namespace(key: string, field: string, usual: (container: Container) => readonly string[]): [string, Row] {
  const kindOf = (mode: unknown): string => textOf(mode).replace(/^(service|container):.*/, "another container's");
  return [
    key,
    ({ service, container }) => {
      const running = kindOf(container.HostConfig[field]);
      return { inFiles: service[key] === undefined && usual(container).includes(running) ? running : kindOf(service[key]), running };
    },
  ];
}

const restart: Row = ({ service, container }) => {
  const policyText = (name: unknown, attempts: unknown): string => {
    const known = { "": "no", none: "no", any: "always" }[textOf(name)] ?? textOf(name);
    return numberOf(attempts) > 0 ? `${known}:${attempts}` : known;
  };
  const policy = valueAt(service.deploy, ["restart_policy"]);
  const [name, attempts] = textOf(service.restart).split(":");
  const { Name, MaximumRetryCount } = fieldsOf(container.HostConfig.RestartPolicy);
  return {
    inFiles: policy ? policyText(fieldsOf(policy).condition, fieldsOf(policy).max_attempts) : policyText(name, attempts),
    running: policyText(Name, MaximumRetryCount),
  };
};

/** Docker adds the options of its own `log-opts`, so only those that the files set are compared. */
const logging: Row = ({ service, container, defaults }) => {
  const { driver = defaults.LoggingDriver, options } = fieldsOf(service.logging);
  const { Type, Config } = fieldsOf(container.HostConfig.LogConfig);
  const present = Object.fromEntries(Object.keys(fieldsOf(options)).map((key) => [key, fieldsOf(Config)[key]]));
  return { inFiles: [driver, ...pairsOf(options)], running: [Type, ...pairsOf(present)] };
};

const extraHosts: Row = ({ service, container }) => {
  const entriesOf = (value: unknown): string[] => {
    const entries = Array.isArray(value) ? textsOf(value) : pairsOf(value);
    return setOf(entries.map((one) => one.replace(/[=:]/, ":").replaceAll(/[[\]]/g, "")));
  };
  return { inFiles: entriesOf(service.extra_hosts), running: entriesOf(container.HostConfig.ExtraHosts) };
};

const devices: Row = ({ service, container }) => {
  const deviceText = (source: unknown, target: unknown, rights: unknown): string => `${source}:${target || source}:${rights || "rwm"}`;
  const inFiles = listOf(service.devices).map((one) => {
    const [source, target, rights] =
      typeof one === "string" ? one.split(":") : ["source", "target", "permissions"].map((key) => fieldsOf(one)[key]);
    return deviceText(source, target, rights);
  });
  const running = listOf(container.HostConfig.Devices).map(fieldsOf);
  return {
    inFiles: setOf(inFiles),
    running: setOf(running.map((one) => deviceText(one.PathOnHost, one.PathInContainer, one.CgroupPermissions))),
  };
};

const gpus: Row = ({ service, container }) => {
  const requestText = (driver: unknown, count: unknown, ids: unknown, capabilities: unknown): string =>
    [textOf(driver), numberOf(count), ...setOf(ids), ...setOf(listOf(capabilities).flat())].join(" ");
  const reserved = listOf(valueAt(service.deploy, ["resources", "reservations", "devices"])).map(fieldsOf);
  const asked = listOf(service.gpus).map(fieldsOf);
  const running = listOf(container.HostConfig.DeviceRequests).map(fieldsOf);
  return {
    inFiles: setOf([
      ...reserved.map((one) => requestText(one.driver, one.count, one.device_ids, one.capabilities)),
      ...asked.map((one) => requestText(one.driver, one.count, one.device_ids, [...listOf(one.capabilities), "gpu"])),
    ]),
    running: setOf(running.map((one) => requestText(one.Driver, one.Count, one.DeviceIDs, one.Capabilities))),
  };
};

const ulimits: Row = ({ service, container }) => {
  const inFiles = Object.entries(fieldsOf(service.ulimits)).map(([name, one]) =>
    typeof one === "object" ? `${name}=${numberOf(fieldsOf(one).soft)}:${numberOf(fieldsOf(one).hard)}` : `${name}=${one}:${one}`,
  );
  const running = listOf(container.HostConfig.Ulimits).map(fieldsOf);
  return { inFiles: setOf(inFiles), running: setOf(running.map(({ Name, Soft, Hard }) => `${Name}=${Soft}:${Hard}`)) };
};

/** Docker adds label=disable for a privileged container, and for one in the host's namespaces. */
const securityOptions: Row = ({ service, container }) => {
  const { SecurityOpt, MaskedPaths, Privileged } = container.HostConfig;
  const isUnmasked = !Privileged && Array.isArray(MaskedPaths) && MaskedPaths.length === 0;
  const isAdded = (one: string): boolean => one === "label=disable" || (Privileged && one === "systempaths=unconfined");
  const own = (all: readonly string[]): string[] => setOf(all.filter((one) => !isAdded(one)));
  return {
    inFiles: own(textsOf(service.security_opt)),
    running: own([...textsOf(SecurityOpt), ...(isUnmasked ? ["systempaths=unconfined"] : [])]),
  };
};

const tmpfs: Row = ({ service, container }) => {
  const running = Object.entries(fieldsOf(container.HostConfig.Tmpfs)).map(([path, options]) => (options ? `${path}:${options}` : path));
  return { inFiles: setOf(service.tmpfs), running: setOf(running) };
};

/** mounts.ts compares the sources, and finds the mounts that the files lack. */
const volumes: Row = ({ service, container }) => {
  const mountText = (path: string, isReadOnly: boolean, subpath: unknown): string =>
    `${path}${isReadOnly ? ":ro" : ""}${subpath ? ` (${subpath})` : ""}`;
  const inFiles = volumesOf(service).map((one) => ({ ...one, target: posix.resolve(one.target) }));
  const running = (container.Mounts ?? []).flatMap(({ Destination, RW }) => {
    const asked = listOf(container.HostConfig.Mounts).find((one) => posix.resolve(textOf(fieldsOf(one).Target)) === Destination);
    const isInFiles = inFiles.some(({ target }) => target === Destination);
    return isInFiles ? mountText(Destination, RW === false, valueAt(asked, ["VolumeOptions", "Subpath"])) : [];
  });
  return {
    inFiles: setOf(inFiles.map((one) => mountText(one.target, one.read_only === true, one.volume?.subpath))),
    running: setOf(running),
  };
};

export const HOST_ROWS: Rows = [
  ...Object.entries({ restart, logging, devices, gpus, ulimits, tmpfs, volumes }),
  ["extra_hosts", extraHosts],
  ["security_opt", securityOptions],
  ["shm_size", ({ service, container }) => ({ inFiles: numberOf(service.shm_size ?? SHM_BYTES), running: container.HostConfig.ShmSize })],
  namespace("network_mode", "NetworkMode", ({ HostConfig }) =>
    /^(host|none|bridge|container:.*)$/.test(HostConfig.NetworkMode) ? [] : [HostConfig.NetworkMode],
  ),
  namespace("ipc", "IpcMode", () => ["private", "shareable"]),
  namespace("pid", "PidMode", () => []),
  chosen("cgroup", "CgroupnsMode", () => ["host", "private"]),
  chosen("runtime", "Runtime", ({ defaults }) => [defaults.DefaultRuntime]),
  // Docker allows as much swap as memory, or any amount if the kernel can't limit it.
  chosen("memswap_limit", "MemorySwap", ({ container }) => [0, -1, 2 * numberOf(container.HostConfig.Memory)]),
  limit("mem_limit", "limits.memory", "Memory"),
  limit("mem_reservation", "reservations.memory", "MemoryReservation"),
  limit("pids_limit", "limits.pids", "PidsLimit"),
  limit("cpus", "limits.cpus", "NanoCpus", 1e9),
  passed("cap_add", "CapAdd", capabilitiesOf),
  passed("cap_drop", "CapDrop", capabilitiesOf),
  passed("privileged", "Privileged", Boolean),
  passed("read_only", "ReadonlyRootfs", Boolean),
  passed("init", "Init", Boolean),
  passed("dns", "Dns", textsOf),
  passed("dns_search", "DnsSearch", textsOf),
  passed("dns_opt", "DnsOptions", setOf),
  passed("group_add", "GroupAdd", setOf),
  passed("device_cgroup_rules", "DeviceCgroupRules", setOf),
  passed("volumes_from", "VolumesFrom", (lenders) => listOf(lenders).length),
  passed("sysctls", "Sysctls", pairsOf),
  passed("storage_opt", "StorageOpt", pairsOf),
  passed("annotations", "Annotations", pairsOf),
  passed("userns_mode", "UsernsMode", textOf),
  passed("uts", "UTSMode", textOf),
  passed("cgroup_parent", "CgroupParent", textOf),
  passed("cpuset", "CpusetCpus", textOf),
  passed("volume_driver", "VolumeDriver", textOf),
  passed("cpu_shares", "CpuShares", numberOf),
  passed("cpu_period", "CpuPeriod", numberOf),
  passed("cpu_quota", "CpuQuota", numberOf),
  passed("oom_score_adj", "OomScoreAdj", numberOf),
];
