// LeaseService.
import { WeftError } from "../base/errors.ts";
import { untilAborted } from "../base/waiting.ts";
import type { Controller } from "../controller/controller.ts";
import { processId } from "./convert.ts";
import type { AllHandlers } from "./server.ts";

export const leaseHandlers = (controller: Pick<Controller, "leases">): AllHandlers["lease"] => ({
  async *Hold({ lease, graceMs, process }, { signal }) {
    const { leases } = controller;
    const id = lease || (await leases.start(graceMs, process === null ? null : processId(process)));
    const hold = leases.hold(id);
    try {
      yield { lease: id };
      await untilAborted(signal, hold.lost);
    } finally {
      hold.drop();
    }
    if (!signal.aborted) throw new WeftError("ABORTED", `lease ${id} is no longer held: ${hold.lost.reason}`);
  },
  async Release({ lease }) {
    return { networksInUse: await controller.leases.release(lease) };
  },
});
