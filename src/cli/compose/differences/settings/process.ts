// The rows for the part of a container that an image can give defaults for, Docker's `Config`.
import { posix } from "node:path";
import { tryDurationMs } from "../../../../base/durations.ts";
import { isWeftKey } from "../../config.ts";
import { type HealthCheck, type Labels, nameOf } from "../../docker.ts";
import { fieldsOf } from "../../without-compose.ts";
import { numberOf, type Row, type Rows, textOf, textsOf } from "./row.ts";

const NS_PER_MS = 1e6;

const nsOf = (duration: unknown): number => (duration === undefined ? 0 : (tryDurationMs(String(duration)) ?? Number.NaN) * NS_PER_MS);

/** A setting for which the image may have a default. `field`: in Config. */
function inherited(key: string, field: string, form: (value: unknown) => unknown): [string, Row] {
  return [
    key,
    ({ service, container, image }) => ({ inFiles: form(service[key] || image[field]), running: form(container.Config[field]) }),
  ];
}

const command: Row = ({ service, container, image }) => {
  const isImages = textsOf(service.command).length === 0 && textsOf(service.entrypoint).length === 0;
  return { inFiles: textsOf(isImages ? image.Cmd : service.command), running: textsOf(container.Config.Cmd) };
};

const entrypoint: Row = ({ service, container, image }) => {
  const wordsOf = (value: unknown): string[] => textsOf(value).filter((word, _, all) => word !== "" || all.length > 1);
  return { inFiles: wordsOf(service.entrypoint ?? image.Entrypoint), running: wordsOf(container.Config.Entrypoint) };
};

const labels: Row = ({ service, container, image }) => {
  const own = (all: Labels): Labels =>
    Object.fromEntries(
      Object.entries(all).filter(([key]) => !isWeftKey(key) && !/^(com\.docker\.compose|desktop\.docker\.io)\b/.test(key)),
    );
  return { inFiles: own({ ...image.Labels, ...service.labels }), running: own(container.Config.Labels ?? {}) };
};

const healthcheck: Row = ({ service, container, image }) => {
  const given = fieldsOf(service.healthcheck);
  const inFiles: HealthCheck = {
    Test: given.disable ? ["NONE"] : textsOf(given.test),
    Interval: nsOf(given.interval),
    Timeout: nsOf(given.timeout),
    StartPeriod: nsOf(given.start_period),
    StartInterval: nsOf(given.start_interval),
    Retries: numberOf(given.retries),
  };
  const setIn = (check: HealthCheck | null | undefined): HealthCheck =>
    Object.fromEntries(Object.entries(check ?? {}).filter(([, value]) => value !== 0 && textsOf(value).length > 0));
  return { inFiles: { ...setIn(image.Healthcheck), ...setIn(inFiles) }, running: setIn(container.Config.Healthcheck) };
};

const hostname: Row = ({ service, container }) => {
  const { Hostname } = container.Config;
  const isGenerated = /^[0-9a-f]{12}$/.test(textOf(Hostname)) || service.network_mode !== undefined || service.uts !== undefined;
  return { inFiles: textOf(service.hostname), running: isGenerated && service.hostname === undefined ? "" : textOf(Hostname) };
};

const containerName: Row = ({ service, container }) => ({
  inFiles: service.container_name ?? nameOf(container),
  running: nameOf(container),
});

const gracePeriod: Row = ({ service, container }) => ({
  inFiles: Math.floor(nsOf(service.stop_grace_period) / NS_PER_MS / 1000),
  running: numberOf(container.Config.StopTimeout),
});

export const PROCESS_ROWS: Rows = [
  ...Object.entries({ command, entrypoint, labels, healthcheck, hostname }),
  ["container_name", containerName],
  ["stop_grace_period", gracePeriod],
  inherited("user", "User", textOf),
  inherited("working_dir", "WorkingDir", (path) => posix.resolve("/", textOf(path))),
  inherited("stop_signal", "StopSignal", textOf),
  inherited("domainname", "Domainname", textOf),
  inherited("tty", "Tty", Boolean),
  inherited("stdin_open", "OpenStdin", Boolean),
];
