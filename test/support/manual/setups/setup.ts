// What happens around a page's commands. A page without an entry needs nothing but Weft's packages.
//
// test/nightly/first-examples.test.ts runs each page's first example on stock machines. Each preparation for that quotes the words of the
// page that ask for it, and the test checks the quotation. test/nightly/pages.test.ts runs all commands, on prepared hosts.
import type { StockMachine } from "../../stock/stock-machine.ts";

/** The hosts a, b and c, as far as the example has them. */
export type Machines = readonly [StockMachine, ...StockMachine[]];
export type Action = (machines: Machines) => Promise<unknown>;

export interface Example {
  /** Another section than the first, and why. */
  readonly section?: { readonly heading: string; readonly reason: string };
  /** The example installs Weft itself. */
  readonly withoutWeft?: true;
  /** The user types the commands. Otherwise root does, in a folder that all hosts share. */
  readonly asUser?: true;
  /** The page shows a host with a fault. The commands must succeed on a healthy one. */
  readonly showsFault?: true;
  /** By the words of the page. */
  readonly before?: Readonly<Record<string, Action>>;
  /** For commands that can't simply be typed and awaited, by their start. */
  readonly instead?: Readonly<Record<string, (machines: Machines, command: string) => Promise<unknown>>>;
  /** Checks what the page promises in prose. */
  readonly after?: Action;
}

export interface Setup {
  readonly firstExample?: Example;
  /** The commands whose results a section assumes, by its heading. Weft has nothing else when such a section begins. */
  readonly assumed?: Readonly<Record<string, string>>;
  /** Its prepared hosts have Docker. */
  readonly hasDocker?: true;
}

/** By the page's path. */
export type Setups = Readonly<Record<string, Setup>>;
