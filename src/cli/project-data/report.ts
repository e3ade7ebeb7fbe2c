// Joins the daemon's answer with what the files say. The result is what --format json prints, and text.ts needs nothing else.
import { relative } from "node:path";
import type { PreviewDataResponse__Output } from "../../api/generated/weft/v1/PreviewDataResponse.ts";
import type { ServicePreview__Output } from "../../api/generated/weft/v1/ServicePreview.ts";
import { COPIES_LABEL } from "../../projects/labels.ts";
import type { Invocation } from "../compose/invocation.ts";
import type { Missing, Mount } from "./mounts.ts";
import { idsOf, type StartingService } from "./request.ts";

export interface DataMount {
  /** "volume" or "bind". Empty: only the daemon knows the mount. */
  readonly Type: string;
  /** Docker's name of a volume, or a path, which starts with "./" in the project's folder. Empty: the volume is anonymous. */
  readonly Source: string;
  readonly Target: string;
  readonly ReadOnly: boolean;
}

export interface ServiceReport {
  readonly Service: string;
  /** False: the command doesn't start it, so `Data` may lack mounts. */
  readonly Starts: boolean;
  /** The service whose network namespace it uses, and whose role counts. Empty: none. */
  readonly SharesWith: string;
  /** The mounts that count as data. */
  readonly Data: readonly DataMount[];
  /** The images and containers that this host lacks. Unless this is empty, `Data` may lack mounts, and `Role` may be wrong. */
  readonly Unknown: readonly { readonly Kind: Missing["kind"]; readonly Name: string }[];
  readonly Owner: string;
  readonly OwnerLeft: boolean;
  /** As in ServicePreview of project.proto. */
  readonly Role: string;
  /** Its label weft.copies. Null: it has none. */
  readonly Copies: { readonly Value: string } | null;
}

export interface DataReport {
  readonly Project: string;
  /** The id in the files. */
  readonly Id: string;
  readonly ClusterId: string;
  readonly Host: string;
  /** The command whose effect this is. */
  readonly Command: string;
  readonly Membership: string;
  readonly Explanation: string;
  readonly Services: readonly ServiceReport[];
}

/** Compose makes all paths absolute. */
function asWritten(path: string, folder: string): string {
  const inner = relative(folder, path);
  if (inner === "") return ".";
  return inner.split("/")[0] === ".." ? path : `./${inner}`;
}

function dataMount(target: string, mounts: readonly Mount[], folder: string): DataMount {
  const mount = mounts.find((one) => one.target === target);
  if (mount === undefined) return { Type: "", Source: "", Target: target, ReadOnly: false };
  const source = mount.type === "bind" ? asWritten(mount.source, folder) : mount.source;
  return { Type: mount.type, Source: source, Target: target, ReadOnly: mount.readOnly };
}

function serviceReport(folder: string, preview: ServicePreview__Output, all: readonly StartingService[]): ServiceReport {
  const service = all.find(({ name }) => name === preview.name);
  // A sidecar's data counts for the service by whose name clients reach it.
  const withSidecars = service === undefined ? [] : [service, ...all.filter(({ sharesWith }) => sharesWith === service.name)];
  const mounts = withSidecars.flatMap((one) => one.mounts);
  const missing = withSidecars.flatMap((one) => one.missing);
  const copies = service?.labels[COPIES_LABEL];
  return {
    Service: preview.name,
    Starts: service !== undefined,
    SharesWith: service?.sharesWith ?? "",
    Data: preview.dataPaths.map((target) => dataMount(target, mounts, folder)),
    Unknown: missing.map(({ kind, name }) => ({ Kind: kind, Name: name })),
    Owner: preview.owner,
    OwnerLeft: preview.ownerLeft,
    Role: preview.role,
    Copies: copies === undefined ? null : { Value: copies },
  };
}

/** `command`: the `up -d` that would start the services. */
export function reportOf(
  { name, folder }: Invocation,
  command: string,
  services: readonly StartingService[],
  answer: PreviewDataResponse__Output,
): DataReport {
  return {
    Project: name,
    Id: idsOf(services).join(", "),
    ClusterId: answer.clusterId,
    Host: answer.host,
    Command: command,
    Membership: answer.membership,
    Explanation: answer.explanation,
    Services: answer.services.map((preview) => serviceReport(folder, preview, services)),
  };
}
