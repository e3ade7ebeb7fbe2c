// Reads the result of wrk, or of another program that sends requests.
import { StepError } from "../scripts/steps.mjs";

/** Returns the requests per second in the program's output. Throws if a request has failed. */
export function requestRate(output: string, target: string, pattern = /Requests\/sec:\s+([\d.]+)/): number {
  const perSecond = Number(pattern.exec(output)?.[1]);
  if (!(perSecond > 0) || /Socket errors|Non-2xx/.test(output)) throw new StepError(`requests to ${target} failed`, output);
  return perSecond;
}
