// `weft.lease.acquire`: `hold`, resumed after restarts of the daemon and lost connections.
import { setTimeout as pause } from "node:timers/promises";
import { hasCode, ifFound, invalidArgument, unavailable } from "../../base/errors.ts";
import { statField } from "../../base/proc-stat.ts";
import { readText } from "../../base/read-text.ts";
import { linkedController, onAbort } from "../../base/waiting.ts";
import type { ApiClient } from "../client.ts";
import type { CallOptions, HoldLeaseRequest, LeaseService } from "../generated/library.ts";

/** A lease that this program holds. `await using` releases it at the end of the block. */
export interface LeaseHandle {
  /** For the field `lease` of `network.create` and `sandbox.create`. */
  readonly id: string;
  /** Aborts with the reason when this program no longer holds the lease. */
  readonly lost: AbortSignal;
  /** Ends the lease, and resolves when its sandboxes and its unused networks are removed. It can be called repeatedly. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface Leases extends LeaseService {
  /** Starts a lease, and holds it until `release()`, `close()` or the end of the process. `signal` only ends the wait for its start. */
  acquire(request?: Pick<HoldLeaseRequest, "graceMs">, options?: CallOptions): Promise<LeaseHandle>;
}

/** Over ssh, each attempt is a login, and `ufw limit` locks out whoever makes six in 30 s. */
const RETRY_MS = { local: 100, remote: 7000 } as const;
const REMOTE_GRACE_MS = 60_000;

/** Field 22 of /proc/self/stat is the start time. Other systems have no such file. */
function ownProcess(): Pick<HoldLeaseRequest, "process"> {
  const start = statField(readText("/proc/self/stat") ?? "", 22);
  return start === undefined ? {} : { process: { pid: process.pid, start } };
}

export function withAcquire(service: LeaseService, client: Pick<ApiClient, "closed" | "isRemote">): Leases {
  /** Resumes the lease whenever its call ends, until `holding` aborts. Aborts it if the lease has ended. */
  async function keep(id: string, first: AsyncIterable<unknown>, holding: AbortController): Promise<void> {
    const { signal } = holding;
    for (let call = first; !signal.aborted; call = service.hold({ lease: id }, { signal })) {
      try {
        for await (const _ of call);
      } catch (error) {
        if (hasCode(error, "NOT_FOUND") || hasCode(error, "ABORTED")) holding.abort(error);
      }
      await pause(client.isRemote ? RETRY_MS.remote : RETRY_MS.local, undefined, { signal }).catch(() => {});
    }
  }

  async function acquire(request: HoldLeaseRequest = {}, { signal }: CallOptions = {}): Promise<LeaseHandle> {
    if (request.lease) throw invalidArgument("invalid request: acquire starts a new lease: resume one with hold");
    const holding = linkedController(client.closed);
    const wanted = client.isRemote ? { ...request, graceMs: request.graceMs || REMOTE_GRACE_MS } : { ...ownProcess(), ...request };
    const call = service.hold(wanted, { signal: holding.signal });
    const detach = onAbort(signal, () => holding.abort());
    let id: string;
    try {
      const { done, value } = await call.next();
      if (done) throw signal?.aborted ? signal.reason : unavailable("the connection ended before the lease started: try again");
      id = value.lease;
    } catch (error) {
      holding.abort();
      throw error;
    } finally {
      detach();
    }
    void keep(id, call, holding);
    const release = async (): Promise<void> => {
      try {
        if (!client.closed.aborted) await service.release({ lease: id }).catch(ifFound);
      } finally {
        // If the daemon wasn't reached, the lease still ends with this process.
        holding.abort();
      }
    };
    return { id, lost: holding.signal, release, [Symbol.asyncDispose]: release };
  }

  return { ...service, acquire };
}
