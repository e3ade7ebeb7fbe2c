// Does the same actions on both sides. An area calls `both` to prepare a case, and one of the comparing functions for the case itself.
// `clean` removes everything between scenarios.
import { compareRefusals, compareTexts, compareTrees, type Difference } from "./compare.ts";
import type { Machine, Outcome } from "./machine.ts";
import { Names, refusal } from "./normalise.ts";

export interface Outcomes {
  docker: Outcome;
  weft: Outcome;
}

export interface Case {
  name: string;
  differences: Difference[];
}

export interface Side {
  name: string;
  act: (action: string[], input?: string) => Promise<Outcome>;
  within: (container: string, argv: string[]) => Promise<Outcome>;
  machine: Machine;
}

/** Parses JSON, or JSON objects on separate lines. Returns other text as it is. */
function documentsOf(text: string): unknown {
  try {
    return text.startsWith("{") ? text.split("\n").map((line) => JSON.parse(line)) : JSON.parse(text || "null");
  } catch {
    return text;
  }
}

export class Pair {
  readonly sides: { docker: Side; weft: Side };
  readonly names = { docker: new Names(), weft: new Names() };
  /** What was compared so far. */
  cases: Case[] = [];

  constructor(sides: { docker: Side; weft: Side }) {
    this.sides = sides;
  }

  record(name: string, differences: Difference[]): void {
    this.cases.push({ name, differences });
  }

  async each(work: (side: Side) => Promise<Outcome>): Promise<Outcomes> {
    const [docker, weft] = await Promise.all([work(this.sides.docker), work(this.sides.weft)]);
    return { docker, weft };
  }

  async act(action: string[], input?: string): Promise<Outcomes> {
    const outcomes = await this.each((side) => side.act(action, input));
    const made = action[0] === "start" ? action[1] : action[1] === "create" ? action.at(-1) : undefined;
    if (made !== undefined) {
      this.names.docker.learn(outcomes.docker.stdout.trim(), made);
      this.names.weft.learn(outcomes.weft.stdout.trim(), made);
    }
    return outcomes;
  }

  /** Runs actions that must succeed on both sides. A refusal counts as a difference. */
  async both(...actions: string[][]): Promise<void> {
    for (const action of actions) {
      const { docker, weft } = await this.act(action);
      if (docker.code === 0 && weft.code === 0) continue;
      this.record(`to prepare: ${action.join(" ")}`, [
        ...compareTexts("exit code", String(docker.code), String(weft.code)),
        ...compareRefusals(refusal(docker.stderr), refusal(weft.stderr)),
        ...(docker.code === weft.code ? [{ aspect: "case", docker: "refused too: the case is wrong", weft: refusal(weft.stderr) }] : []),
      ]);
    }
  }

  texts({ docker, weft }: Outcomes): Difference[] {
    const plain = (side: "docker" | "weft", text: string) => this.names[side].replace(text);
    return [
      ...compareTexts("exit code", String(docker.code), String(weft.code)),
      ...compareRefusals(plain("docker", refusal(docker.stderr)), plain("weft", refusal(weft.stderr))),
    ];
  }

  /** Compares the exit code and stderr. */
  async refused(name: string, action: string[], input?: string): Promise<void> {
    this.record(name, this.texts(await this.act(action, input)));
  }

  /**
   * Compares the exit code, stderr and stdout as text.
   * @param options edit: the part of stdout to compare
   */
  async printed(
    name: string,
    action: string[],
    { input, edit = (text) => text }: { input?: string; edit?: (text: string) => string } = {},
  ): Promise<void> {
    this.print(name, await this.act(action, input), edit);
  }

  print(name: string, outcomes: Outcomes, edit: (text: string) => string = (text) => text): void {
    // After a failure, there is no output to edit. The exit code shows the failure.
    const text = (side: "docker" | "weft") =>
      outcomes[side].stdout === "" ? "" : edit(this.names[side].replace(outcomes[side].stdout)).trimEnd();
    const [docker, weft] = [text("docker"), text("weft")];
    this.record(name, [...this.texts(outcomes), ...compareTexts("stdout", docker, weft)]);
  }

  /**
   * Compares the exit code, stderr and stdout as JSON.
   * @param pick the part to compare
   */
  async json<Document>(
    name: string,
    action: string[],
    pick: (documents: [Document, ...Document[]]) => unknown = (all) => all,
  ): Promise<void> {
    const outcomes = await this.act(action);
    const read = (side: "docker" | "weft") => {
      const documents = documentsOf(outcomes[side].stdout.trim());
      if (typeof documents === "string") return documents;
      return this.names[side].tree(documents === null ? null : pick(documents as [Document]));
    };
    this.record(name, [...this.texts(outcomes), ...compareTrees(read("docker"), read("weft"))]);
  }

  /** Compares a program of the host that runs in a container's network. */
  async within(name: string, container: string, argv: string[], edit?: (text: string) => string): Promise<void> {
    this.print(name, await this.each((side) => side.within(container, argv)), edit);
  }

  /** Compares a program that runs on the machine itself. */
  async onHost(name: string, argv: string[], edit?: (text: string) => string): Promise<void> {
    this.print(name, await this.each((side) => side.machine.do(argv)), edit);
  }

  /** Compares a program that runs as the client outside. */
  async outside(name: string, argv: string[], edit?: (text: string) => string): Promise<void> {
    this.print(name, await this.each((side) => side.machine.outside(argv)), edit);
  }

  /** Removes all containers and networks. */
  async clean(): Promise<void> {
    await this.each(async (side) => {
      const list = await side.act(side.name === "docker" ? ["ps", "-aq"] : ["sandbox", "ls", "-q"]);
      const containers = list.stdout.split("\n").filter((line) => line !== "");
      if (containers.length > 0) await side.act(["remove", ...containers]);
      const networks = await side.act(["network", "ls", "-q", "--filter", "type=custom"]);
      const ids = networks.stdout.split("\n").filter((line) => line !== "");
      // Removes twice, because a configuration can only be removed after the networks that use it.
      for (let round = 0; round < 2 && ids.length > 0; round += 1) await side.act(["network", "rm", ...ids]);
      return list;
    });
  }
}
