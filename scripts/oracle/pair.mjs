// Does the same actions on both sides. An area calls `both` to prepare a case, and one of the comparing functions for the case itself.
// `clean` removes everything between scenarios.
import { compareRefusals, compareTexts, compareTrees } from "./compare.mjs";
import { Names, refusal } from "./normalise.mjs";

/**
 * @typedef {import("./machine.mjs").Outcome} Outcome
 * @typedef {{ docker: Outcome, weft: Outcome }} Outcomes
 * @typedef {{ name: string, differences: import("./compare.mjs").Difference[] }} Case
 * @typedef {{ name: string, act: (action: string[], input?: string) => Promise<Outcome>,
 *   within: (container: string, argv: string[]) => Promise<Outcome>, machine: import("./machine.mjs").Machine }} Side
 */

/** Parses JSON, or JSON objects on separate lines. Returns other text as it is. @param {string} text @returns {any} */
function documentsOf(text) {
  try {
    return text.startsWith("{") ? text.split("\n").map((line) => JSON.parse(line)) : JSON.parse(text || "null");
  } catch {
    return text;
  }
}

export class Pair {
  /** @param {{ docker: Side, weft: Side }} sides */
  constructor(sides) {
    this.sides = sides;
    this.names = { docker: new Names(), weft: new Names() };
    /** What was compared so far. @type {Case[]} */
    this.cases = [];
  }

  /** @param {string} name @param {import("./compare.mjs").Difference[]} differences */
  record(name, differences) {
    this.cases.push({ name, differences });
  }

  /** @param {(side: Side) => Promise<Outcome>} work @returns {Promise<Outcomes>} */
  async each(work) {
    const [docker, weft] = await Promise.all([work(this.sides.docker), work(this.sides.weft)]);
    return { docker, weft };
  }

  /** @param {string[]} action @param {string} [input] */
  async act(action, input) {
    const outcomes = await this.each((side) => side.act(action, input));
    const made = action[0] === "start" ? action[1] : action[1] === "create" ? action.at(-1) : undefined;
    if (made !== undefined) {
      this.names.docker.learn(outcomes.docker.stdout.trim(), made);
      this.names.weft.learn(outcomes.weft.stdout.trim(), made);
    }
    return outcomes;
  }

  /** Runs actions that must succeed on both sides. A refusal counts as a difference. @param {string[][]} actions */
  async both(...actions) {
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

  /** @param {Outcomes} outcomes */
  texts({ docker, weft }) {
    const plain = (/** @type {"docker" | "weft"} */ side, /** @type {string} */ text) => this.names[side].replace(text);
    return [
      ...compareTexts("exit code", String(docker.code), String(weft.code)),
      ...compareRefusals(plain("docker", refusal(docker.stderr)), plain("weft", refusal(weft.stderr))),
    ];
  }

  /** Compares the exit code and stderr. @param {string} name @param {string[]} action @param {string} [input] */
  async refused(name, action, input) {
    this.record(name, this.texts(await this.act(action, input)));
  }

  /**
   * Compares the exit code, stderr and stdout as text.
   * @param {string} name @param {string[]} action
   * @param {{ input?: string, edit?: (text: string) => string }} [options] edit: the part of stdout to compare
   */
  async printed(name, action, { input, edit = (text) => text } = {}) {
    this.print(name, await this.act(action, input), edit);
  }

  /** @param {string} name @param {Outcomes} outcomes @param {(text: string) => string} [edit] */
  print(name, outcomes, edit = (text) => text) {
    // After a failure, there is no output to edit. The exit code shows the failure.
    const text = (/** @type {"docker" | "weft"} */ side) =>
      outcomes[side].stdout === "" ? "" : edit(this.names[side].replace(outcomes[side].stdout)).trimEnd();
    const [docker, weft] = [text("docker"), text("weft")];
    this.record(name, [...this.texts(outcomes), ...compareTexts("stdout", docker, weft)]);
  }

  /**
   * Compares the exit code, stderr and stdout as JSON.
   * @param {string} name @param {string[]} action @param {(document: any) => unknown} [pick] the part to compare
   */
  async json(name, action, pick = (document) => document) {
    const outcomes = await this.act(action);
    const read = (/** @type {"docker" | "weft"} */ side) => {
      const documents = documentsOf(outcomes[side].stdout.trim());
      if (typeof documents === "string") return documents;
      return this.names[side].tree(documents === null ? null : pick(documents));
    };
    this.record(name, [...this.texts(outcomes), ...compareTrees(read("docker"), read("weft"))]);
  }

  /**
   * Compares a program of the host that runs in a container's network.
   * @param {string} name @param {string} container @param {string[]} argv @param {(text: string) => string} [edit]
   */
  async within(name, container, argv, edit) {
    this.print(name, await this.each((side) => side.within(container, argv)), edit);
  }

  /**
   * Compares a program that runs on the machine itself.
   * @param {string} name @param {string[]} argv @param {(text: string) => string} [edit]
   */
  async onHost(name, argv, edit) {
    this.print(name, await this.each((side) => side.machine.do(argv)), edit);
  }

  /**
   * Compares a program that runs as the client outside.
   * @param {string} name @param {string[]} argv @param {(text: string) => string} [edit]
   */
  async outside(name, argv, edit) {
    this.print(name, await this.each((side) => side.machine.outside(argv)), edit);
  }

  /** Removes all containers and networks. */
  async clean() {
    await this.each(async (side) => {
      const list = await side.act(side.name === "docker" ? ["ps", "-aq"] : ["sandbox", "ls", "-q"]);
      const containers = list.stdout.split("\n").filter((line) => line !== "");
      if (containers.length > 0) await side.act(["remove", ...containers]);
      const networks = await side.act(["network", "ls", "-q", "--filter", "type=custom"]);
      const ids = networks.stdout.split("\n").filter((line) => line !== "");
      // Prunes twice, because a configuration can only be removed after the networks that use it.
      for (let round = 0; round < 2 && ids.length > 0; round += 1) await side.act(["network", "rm", ...ids]);
      return list;
    });
  }
}
