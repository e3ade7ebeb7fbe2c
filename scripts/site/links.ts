// Turns links between files of the repository into links of the site, and collects the files that they lead to. The site has the
// repository's folders, and all its links are relative, so it works below any path.
import { existsSync, statSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path/posix";
import { StepError } from "../steps.mjs";

const IMAGE = /\.(gif|jpe?g|png|svg|webp)$/;

export class Links {
  readonly root: string;
  readonly repository: string | undefined;
  /** The files and folders that become pages. It grows while pages are parsed. */
  sources = new Set<string>();
  /** The files that are copied as they are. */
  images = new Set<string>();

  /**
   * @param root of the repository
   * @param repository its address
   */
  constructor(root: string, repository: string | undefined) {
    this.root = root;
    this.repository = repository;
  }

  isFolder(source: string): boolean {
    return statSync(join(this.root, source)).isDirectory();
  }

  /** Returns the path of a file's or folder's page in the site. */
  pathOf(source: string): string {
    if (this.isFolder(source)) return join(source, "index.html");
    return basename(source) === "README.md" ? join(dirname(source), "index.html") : `${source.replace(/\.md$/, "")}.html`;
  }

  /** Returns the address of a file or folder on GitHub, if the repository is known. */
  inRepository(source: string): string | undefined {
    return this.repository && `${this.repository}/${this.isFolder(source) ? "tree" : "blob"}/HEAD/${encodeURI(source)}`;
  }

  /**
   * Throws StepError if the link leads nowhere.
   * @param source the page that has it
   */
  addressOf(source: string, link: string, isImage: boolean): string {
    if (/^([a-z][a-z+.-]*:|\/\/)/i.test(link)) {
      if (isImage) throw new StepError(`${source} shows ${link}, but the site loads nothing from other servers: add the image to docs/`);
      return link;
    }
    const [, path = "", anchor = ""] = /^([^#]*)(.*)$/.exec(link) ?? [];
    if (path === "") return link;
    const folder = dirname(this.pathOf(source));
    const target = join(path.startsWith("/") ? "." : folder, decodeURIComponent(path)).replace(/\/$/, "");
    if (target.split("/")[0] === ".." || !existsSync(join(this.root, target)))
      throw new StepError(`${source} links to ${link}, which isn't in the repository: correct the link`);

    if (isImage || IMAGE.test(target)) {
      this.images.add(target);
      return encodeURI(relative(folder, target));
    }
    const page = existsSync(join(this.root, target, "README.md")) ? join(target, "README.md") : target;
    if (this.repository !== undefined && !page.endsWith(".md")) return this.inRepository(page) + anchor;
    this.sources.add(page);
    return encodeURI(relative(folder, this.pathOf(page))) + anchor;
  }
}
