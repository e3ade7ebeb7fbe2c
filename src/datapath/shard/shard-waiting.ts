// Copies out of the engine which datagrams have begun or ceased to wait for sleeping services. ../waiting-datagrams.ts saves them.
import { WAITING_FRAME, WAITING_FRAME_LENGTH, WAITING_HOLD, WAITING_PORT, WAITING_SLOT } from "../../../wasm/shared/abi.ts";
import type { EngineExports } from "../engine.ts";
import type { Views } from "../memory.ts";
import type { WaitingChange } from "../messages.ts";

export function waitingChanges(engine: EngineExports, views: Pick<Views, "argumentBytes" | "argumentData">): WaitingChange[] {
  const field = (at: number): number => views.argumentData.getUint16(at, true);
  let from = 0;
  return Array.from({ length: engine.heldChanges() }, () => {
    from = engine.heldChange(from);
    const frame = views.argumentBytes.slice(WAITING_FRAME, WAITING_FRAME + field(WAITING_FRAME_LENGTH));
    return { slot: field(WAITING_SLOT), port: field(WAITING_PORT), holdS: field(WAITING_HOLD), frame };
  });
}
