// Agents of serf, the program that made this way of finding dead hosts known, on the hosts of the cluster's benchmark. They have serf's
// defaults for a LAN. Another port keeps them apart from Weft.
import { type Open, open } from "./child.ts";
import { link, PLACES } from "./cluster-hosts.ts";
import { now } from "./time.ts";
import { lab } from "./topology.ts";

export const SERF_PORT = 7947;
const READY_MS = 30_000;

export interface Serf {
  name: string;
  address: string;
  agent: Open;
}

function start({ name, address }: (typeof PLACES)[0]) {
  const joining = address === PLACES[0]?.address ? [] : [`-retry-join=${PLACES[0]?.address}:${SERF_PORT}`, "-retry-interval=1s"];
  const agent = open(lab.namespacePath(name), ["serf", "agent", `-node=${name}`, `-bind=${address}:${SERF_PORT}`, ...joining]);
  return { name, address, agent };
}

/** Resolves with the time at which all other agents have reported an event of this agent. */
async function noticed(agents: Serf[], of: Serf, event: string) {
  const report = new RegExp(`serf: ${event}: ${of.name}\\b`);
  const others = agents.filter((one) => one.name !== of.name);
  const lines = await Promise.all(others.map(({ agent }) => agent.line((line) => report.test(line), READY_MS)));
  if (lines.includes(null)) throw new Error(`not all agents of serf have reported ${event} of ${of.name}`);
  return now();
}

export interface Serfs {
  readonly pids: number[];
  /** Kills the last agent, and returns how many seconds passed until all others knew. Then restarts it. */
  kill(): Promise<number>;
  /** Calls `tell` each time an agent declares another one dead. */
  onFailed(tell: (name: string) => void): void;
  end(): Promise<unknown>;
}

/** Starts `count` agents that know each other. */
export async function serfs(count: number): Promise<Serfs> {
  await link();
  const agents: Serf[] = [];
  for (const place of PLACES.slice(0, count)) {
    const one = start(place);
    const known = noticed(agents, one, "EventMemberJoin");
    agents.push(one);
    await known;
  }
  return {
    async kill() {
      const victim = agents.pop()!;
      const known = noticed(agents, victim, "EventMemberFailed");
      const started = now();
      await victim.agent.end("SIGKILL");
      const seconds = ((await known) - started) / 1000;
      const again = start(victim);
      await noticed(agents, again, "EventMemberJoin");
      agents.push(again);
      return seconds;
    },
    pids: agents.map(({ agent }) => agent.pid),
    onFailed(tell) {
      for (const { agent } of agents) {
        agent.onLine((line) => {
          const [, name] = /serf: EventMemberFailed: (\S+)/.exec(line) ?? [];
          if (name !== undefined) tell(name);
        });
      }
    },
    end: () => Promise.all(agents.map(({ agent }) => agent.end("SIGKILL"))),
  };
}
