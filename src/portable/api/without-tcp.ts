// A build without the TCP module creates bridge networks all the same, because their sandboxes can still reach each other. The caller is
// warned that they reach nothing else.
import type { CreateNetworkResponse } from "../../api/generated/weft/v1/CreateNetworkResponse.ts";
import type { Weft } from "../../api/library.ts";
import type { AllHandlers } from "../../api/server.ts";
import { whyNoModule } from "../../tcp/module.ts";

interface Created {
  readonly name: string;
  readonly driver: string;
  readonly internal: boolean;
}

/** Returns one warning if the network should lead outside, but can't. */
function warningsOf({ name, driver, internal }: Created): string[] {
  const reason = driver === "bridge" && !internal ? whyNoModule() : null;
  return reason === null ? [] : [`network ${name} has no internet, published ports or programs, because ${reason}`];
}

/** Adds the warning to the daemon's response. */
export function withTcpWarning(handlers: AllHandlers["network"]): AllHandlers["network"] {
  return {
    ...handlers,
    async Create(request, context) {
      const response = (await handlers.Create(request, context)) as CreateNetworkResponse;
      return { ...response, warnings: [...(response.warnings ?? []), ...warningsOf(response.network as Created)] };
    },
  };
}

/** Also prints the warning, for an embedded host: it has no log, and few programs read the response. */
export function printingTcpWarning(calls: Weft["network"]): Weft["network"] {
  return {
    ...calls,
    async create(request, options) {
      const response = await calls.create(request, options);
      for (const warning of warningsOf(response.network!)) process.emitWarning(warning, "WeftWarning");
      return response;
    },
  };
}
