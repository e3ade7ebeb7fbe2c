// What `weft map` shows on a laptop's screen, without a click or scrolling.
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { ROOT } from "../../../src/base/paths.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { Background } from "../hosts.ts";
import { openMap, startBrowser } from "../map/map-browser.ts";

const LAPTOP = { width: 1440, height: 850 };

export class Screen {
  readonly #command: Background;
  readonly #browser: Browser;
  readonly page: Page;

  static async open({ machine }: DockerHost): Promise<Screen> {
    const socket = `/proc/${machine.init}/root/run/weft/weft.sock`;
    const command = new Background([join(ROOT, "bin/weft"), "--socket", socket, "map", "--port", "0", "--no-open"]);
    const [, url] = await command.until(/(http:\S+#\S+)\n/);
    const browser = await startBrowser();
    try {
      const page = await openMap(browser, url!, LAPTOP, []);
      await page.getByText("now and the last 7 days").waitFor();
      return new Screen(command, browser, page);
    } catch (error) {
      await browser.close();
      await command.end();
      throw error;
    }
  }

  private constructor(command: Background, browser: Browser, page: Page) {
    this.#command = command;
    this.#browser = browser;
    this.page = page;
  }

  /** The items of all lists, each with only the words that can be seen: not beyond the screen, cut off, folded or covered. */
  visibleItems(): Promise<string[]> {
    return this.page.evaluate(() =>
      Array.from(document.querySelectorAll("li"), (item) => {
        const words: string[] = [];
        const nodes = document.createTreeWalker(item, NodeFilter.SHOW_TEXT);
        const range = document.createRange();
        for (let node = nodes.nextNode(); node !== null; node = nodes.nextNode()) {
          for (const { 0: word, index } of node.textContent!.matchAll(/\S+/g)) {
            range.setStart(node, index);
            range.setEnd(node, index + word.length);
            const end = [...range.getClientRects()].at(-1);
            if (end && item.contains(document.elementFromPoint(end.right - 2, end.top + end.height / 2))) words.push(word);
          }
        }
        return words.join(" ");
      }).filter((text) => text !== ""),
    );
  }

  /** The problems, and the connections that the map calls refused or failing, wherever they are on the page. */
  async redLines(): Promise<string[]> {
    const items = await this.page.locator("section.problems li, section.refused li, section.failing li").allInnerTexts();
    const lines = await this.page.locator(".wires .refused, .wires .failed").count();
    return lines === 0 ? items : [...items, `${lines} red or amber lines`];
  }

  async close(): Promise<void> {
    await this.#browser.close();
    await this.#command.end();
  }
}
