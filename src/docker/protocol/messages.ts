// The messages of Docker's plugin protocol. New versions of Docker add fields, which are ignored. Requests whose answer is always the same
// aren't parsed at all.
//
// Go omits empty strings, lists and maps, or writes null.
import { z } from "zod";
import { ENABLE_IPV4, ENABLE_IPV6, GENERIC, INTERFACE_NAME, INTERNAL } from "./options.ts";

const text = z.string().nullish();
const texts = z.record(z.string(), z.string()).nullish();
const flag = z.boolean().nullish();

const networkOptions = z
  .looseObject({
    [GENERIC]: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])).nullish(),
    ...{ [ENABLE_IPV4]: flag, [ENABLE_IPV6]: flag, [INTERNAL]: flag },
  })
  .nullish();

/** `AuxAddresses`: addresses with prefix lengths, by name. Containers can't have them. */
const pools = z.array(z.object({ AddressSpace: text, Pool: text, Gateway: text, AuxAddresses: texts })).nullish();

export const network = z.object({ NetworkID: z.string() });
export const createNetwork = network.extend({ Options: networkOptions, IPv4Data: pools, IPv6Data: pools });
/** For a network that Docker is about to create. */
export const gatewayCheck = z.object({ Options: networkOptions });

export const endpoint = network.extend({ EndpointID: z.string() });
export const createEndpoint = endpoint.extend({
  Options: z.looseObject({ [INTERFACE_NAME]: z.string().nullish() }).nullish(),
  Interface: z.object({ Address: text, AddressIPv6: text, MacAddress: text }).nullish(),
});

/** Also the form in which Docker stores ports. `HostPort` 0: any. */
export const portBindings = z
  .array(z.object({ Proto: z.number(), Port: z.number(), HostIP: text, HostPort: z.number().nullish(), HostPortEnd: z.number().nullish() }))
  .nullish();
export type PortBinding = NonNullable<z.output<typeof portBindings>>[number];

export const PORT_MAP = "com.docker.network.portmap";
export const EXPOSED_PORTS = "com.docker.network.endpoint.exposedports";
const portOptions = z.looseObject({ [PORT_MAP]: portBindings, [EXPOSED_PORTS]: z.array(z.unknown()).nullish() }).nullish();

export const join = endpoint.extend({ SandboxKey: z.string(), Options: portOptions });
/** For the endpoint with the container's gateway. */
export const publish = endpoint.extend({ Options: portOptions });

/** `SubPool`: `--ip-range` */
export const requestPool = z.object({ AddressSpace: text, Pool: text, SubPool: text, Options: texts, V6: flag });
export const requestAddress = z.object({ PoolID: z.string(), Address: text, Options: texts });
export const releaseAddress = z.object({ PoolID: z.string(), Address: z.string() });

/** A validated message. */
export type Message<T extends z.ZodType> = Readonly<z.output<T>>;
