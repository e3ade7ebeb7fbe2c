// weft observe: turns the observation of Docker's containers on and off.
import type { Command } from "commander";
import { addCommand, addGroup } from "./command.ts";
import type { CliRun } from "./session.ts";

const CHOICES = [
  {
    word: "on",
    summary: "Show and remember what Docker's containers, sandboxes and VMs talk to",
    done: "Weft now observes all of Docker's containers: see `weft map` or `weft connections`.\n",
  },
  {
    word: "off",
    summary: "Stop observing containers. The history keeps what it has",
    done: "Weft no longer observes Docker's containers.\n",
  },
] as const;

export function register(program: Command, host: CliRun): void {
  const observe = addGroup(program, "observe", "Turn the observation of Docker's containers on or off");
  for (const { word, summary, done } of CHOICES)
    addCommand(observe, host, {
      usage: word,
      summary,
      examples: [`weft observe ${word}`],
      async run(session) {
        const on = word === "on";
        const { warning } = await session.client.call("node", "SetObservation", { on });
        if (!session.quiet) session.printObject({ Observing: on }, () => (warning ? "Observation is on.\n" : done));
        if (warning) session.reportWarnings([warning]);
      },
    });
}
