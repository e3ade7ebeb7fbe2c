// Takes the steps of a seeded story, and remembers them, so that a failure can list them for `DataStory.tell`.
import { WeftError } from "../../../../src/base/errors.ts";
import { DataStory } from "../data-stories.ts";

export class RecordedStory extends DataStory {
  readonly #told: string[] = [];

  /** `moment`: a step, or several with "&" between them. Returns its refusal. */
  async attempt(moment: string): Promise<WeftError | undefined> {
    this.#told.push(moment);
    try {
      await this.tell(moment);
      return undefined;
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      this.#told.push(`${this.#told.pop()} (refused)`);
      return error;
    }
  }

  /** Adds the steps so far to what `run` throws. */
  async explaining(run: () => Promise<void>): Promise<void> {
    try {
      await run();
    } catch (error) {
      throw new Error(`${(error as Error).message}\nafter these steps: ${this.#told.join(", ")}`, { cause: error });
    }
  }

  /** The step with which a user removes what a refusal has left. */
  tidyingOn(host: string): string {
    const containers = this.at(host).compose.containersOf("shop");
    const left = containers.flatMap(({ service, hasRun }) => (hasRun ? [] : service));
    return left.length === containers.length ? `${host} down` : `${host} rm ${left.join(" ") || "nothing"}`;
  }
}

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
export function seeds(count: number): number[] {
  const first = Number(process.env.WEFT_FUZZ_SEED ?? 1);
  return Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? count) }, (_, n) => first + n);
}
