// A time limit for a gRPC call that doesn't depend on the date. gRPC's own deadline is a date: if the clock is set forward while a call
// waits for its connection, as NTP does on a host without a battery, the server is told that no time is left.
import { type ClientUnaryCall, type requestCallback, status } from "@grpc/grpc-js";

/** Starts a call, and cancels it after `limitMs`. `answered` then gets DEADLINE_EXCEEDED. */
export function callWithin<R>(
  limitMs: number,
  start: (answered: requestCallback<R>) => ClientUnaryCall,
  answered: requestCallback<R>,
): ClientUnaryCall {
  let isLate = false;
  const call = start((error, response) => {
    clearTimeout(timer);
    if (isLate && error?.code === status.CANCELLED) Object.assign(error, { code: status.DEADLINE_EXCEEDED, details: "Deadline exceeded" });
    answered(error, response);
  });
  const timer = setTimeout(() => {
    isLate = true;
    call.cancel();
  }, limitMs);
  return call;
}
