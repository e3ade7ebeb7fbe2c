// The API's services as objects, over a client: that for a daemon, or that for a host in this process.
import { forPreviousDaemon } from "../../previous-release/requests.ts";
import type { ApiClient } from "../client.ts";
import type { CallOptions, Services } from "../generated/library.ts";
import { requestTypeOf, SERVICES } from "../proto.ts";
import { withoutOpenings } from "./empty-values.ts";
import { type Events, withFollow } from "./events.ts";
import { type Faults, withHandles } from "./faults.ts";
import { checkRequest, remember } from "./fields.ts";
import { type Leases, withAcquire } from "./leases.ts";

/** The generated types relate names, requests and responses, so a client needn't. */
interface Client extends Pick<ApiClient, "closed" | "isRemote"> {
  call(service: keyof Services, method: never, request: never, options: CallOptions): Promise<unknown>;
  stream(service: keyof Services, method: never, request: never, signal?: AbortSignal): AsyncIterable<unknown>;
}

/** Returns the request to send. Throws INVALID_ARGUMENT. */
function prepared(path: string, request: object): never {
  const name = requestTypeOf(path);
  checkRequest(name, request);
  return forPreviousDaemon(name, withoutOpenings(name, request) as object) as never;
}

function methodsOf(client: Client, service: keyof Services): object {
  const methods = Object.entries(SERVICES[service]).map(([name, { path, responseStream }]) => {
    const key = name.replace(/^./, (letter) => letter.toLowerCase());
    async function call(request = {}, { signal }: CallOptions = {}): Promise<unknown> {
      return remember(await client.call(service, name as never, prepared(path, request), { signal }));
    }
    async function* stream(request = {}, { signal }: CallOptions = {}): AsyncGenerator<unknown> {
      for await (const response of client.stream(service, name as never, prepared(path, request), signal)) yield remember(response);
    }
    return [key, responseStream ? stream : call];
  });
  return Object.fromEntries(methods);
}

/** Returns all services. */
export function typedApi(client: Client): Services & { readonly fault: Faults; readonly event: Events; readonly lease: Leases } {
  const names = Object.keys(SERVICES) as (keyof typeof SERVICES)[];
  const services = Object.fromEntries(names.map((name) => [name, methodsOf(client, name)])) as unknown as Services;
  return {
    ...services,
    fault: withHandles(services.fault, client.closed),
    event: withFollow(services.event, client),
    lease: withAcquire(services.lease, client),
  };
}
