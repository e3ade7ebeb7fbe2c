// The settings of a service that may wait in the files until its network is recreated: Weft's labels and options, the COMPOSE_FILE that
// Weft has extended, and fixed addresses.
import { type Config, dockerName, type EndpointConfig, escaped, FILE_LIST, isWeftKey, type ServiceConfig } from "../config.ts";
import { type Container, type Endpoint, type Image, type Labels, projectOf, serviceOf } from "../docker.ts";

/** A container's labels and options for Weft. */
export function runningWeftSettings({ Config, NetworkSettings }: Container): Labels {
  const places = [Config.Labels, ...Object.values(NetworkSettings.Networks ?? {}).map(({ DriverOpts }) => DriverOpts)];
  return Object.fromEntries(places.flatMap((place) => Object.entries(place ?? {})).filter(([key]) => isWeftKey(key)));
}

/** Replaces Weft's keys with those that the container has. */
function withWeftKeys(inFiles: Labels | undefined, inContainer: Labels | null | undefined, inImage?: Labels | null): Labels {
  const own = Object.entries(inContainer ?? {}).filter(([key, value]) => isWeftKey(key) && inImage?.[key] !== value);
  const others = Object.entries(inFiles ?? {}).filter(([key]) => !isWeftKey(key));
  return Object.fromEntries([...others, ...own.map(([key, value]) => [key, escaped(value)])]);
}

function withAddresses({ ipv4_address, ipv6_address, ...rest }: EndpointConfig, { IPAMConfig }: Endpoint): EndpointConfig {
  return {
    ...rest,
    ...(IPAMConfig?.IPv4Address && { ipv4_address: IPAMConfig.IPv4Address }),
    ...(IPAMConfig?.IPv6Address && { ipv6_address: IPAMConfig.IPv6Address }),
  };
}

/** Returns the container's service with the waiting settings as the container has them. `withFixedAddresses`: these wait too. */
export function serviceAsRunning(config: Config, container: Container, image: Image | null, withFixedAddresses: boolean): ServiceConfig {
  const service = config.services[serviceOf(container)]!;
  const networks = Object.entries(service.networks ?? {}).map(([key, given]) => {
    const endpoint = container.NetworkSettings.Networks?.[dockerName(projectOf(container), key, config.networks?.[key])];
    const { driver_opts: inFiles, ...others } = given ?? {};
    const rest = withFixedAddresses && endpoint !== undefined ? withAddresses(others, endpoint) : others;
    const options = withWeftKeys(inFiles, endpoint?.DriverOpts);
    if (Object.keys(options).length > 0) return [key, { ...rest, driver_opts: options }];
    return [key, given === null && Object.keys(rest).length === 0 ? null : rest];
  });
  const files = container.Config.Env?.find((one) => one.startsWith(`${FILE_LIST}=`))?.slice(FILE_LIST.length + 1);
  return {
    ...service,
    ...(files && service.environment?.[FILE_LIST] && { environment: { ...service.environment, [FILE_LIST]: escaped(files) } }),
    labels: withWeftKeys(service.labels, container.Config.Labels, image?.Config?.Labels),
    ...(service.networks && { networks: Object.fromEntries(networks) }),
  };
}
