// A program with several hosts creates a network or a service on the manager, and uses it on a worker in its next line. That call can
// overtake the cluster's own message. So a request that names an unknown network or service first waits briefly for it.
import type { AllHandlers } from "../../api/server.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import type { Controller } from "../../controller/controller.ts";

/** It also delays the error for a name that is really wrong. */
const WAIT_MS = 2_000;

type Objects = Pick<Controller, "networks" | "services" | "events">;

export function waitingForNews(handlers: AllHandlers, controller: Objects, cluster: Pick<Cluster, "self" | "whyRemoved">): AllHandlers {
  async function arrived(networks: readonly string[], service: string | null | undefined): Promise<void> {
    const areKnown = async (): Promise<boolean> => {
      try {
        for (const network of networks) controller.networks.inspect(network);
        if (service) await controller.services.inspect(service);
        return true;
      } catch {
        return false;
      }
    };
    if (cluster.self === null || (await areKnown())) return;
    if (cluster.whyRemoved !== null) throw cluster.whyRemoved;
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), WAIT_MS);
    try {
      for await (const _ of controller.events.follow(undefined, late.signal)) if (await areKnown()) return;
    } finally {
      clearTimeout(timer);
    }
  }

  const { sandbox, endpoint } = handlers;
  return {
    ...handlers,
    sandbox: {
      ...sandbox,
      async Create(request, context) {
        const networks = request.attachments.map(({ network }) => network);
        await arrived(networks, request.service);
        return await sandbox.Create(request, context);
      },
      async Update(request, context) {
        await arrived([], request.service);
        return await sandbox.Update(request, context);
      },
    },
    endpoint: {
      ...endpoint,
      async Connect(request, context) {
        await arrived(request.attachment ? [request.attachment.network] : [], null);
        return await endpoint.Connect(request, context);
      },
    },
  } as AllHandlers;
}
