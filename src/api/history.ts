// The history's rows as messages, for ListHistory and Status.
import { forbidden } from "../base/errors.ts";
import type { History } from "../history/history.ts";
import { worded } from "../history/names.ts";
import { select } from "../history/select.ts";
import type { Row } from "../history/types.ts";
import type { HistoryRow } from "./generated/weft/v1/HistoryRow.ts";
import type { ListHistoryRequest__Output } from "./generated/weft/v1/ListHistoryRequest.ts";
import type { ListHistoryResponse } from "./generated/weft/v1/ListHistoryResponse.ts";
import type { StatusResponse } from "./generated/weft/v1/StatusResponse.ts";

const NOTICES_MAX = 100;

const iso = (ms: number): string => new Date(ms).toISOString();

const rowMessage = (row: Row): HistoryRow => ({
  service: row.service,
  direction: row.direction,
  peerKind: row.peer.kind,
  peer: row.peer.name,
  public: row.peer.isPublic,
  protocol: row.protocol,
  port: row.port,
  connections: String(row.connections),
  sentBytes: String(row.sentBytes),
  receivedBytes: String(row.receivedBytes),
  closed: String(row.closed),
  unanswered: String(row.unanswered),
  refused: String(row.refused),
  firstAt: iso(row.firstMs),
  lastAt: iso(row.lastMs),
  workedAt: row.workedMs === 0 ? "" : iso(row.workedMs),
  result: worded(row).result,
  sharedAddress: row.sharedAddress ?? "",
  hostAddress: row.hostAddress ?? "",
  calledAddresses: [...(row.calledAddresses ?? [])],
  askedNames: [...(row.askedNames ?? [])],
  direct: row.isDirect === true,
  tunnelled: row.isTunnelled === true,
  noticedAt: row.noticedMs === 0 ? "" : iso(row.noticedMs),
});

/** `history` is null if it is switched off. */
export function listHistory(
  history: History | null,
  { names, sinceS }: ListHistoryRequest__Output,
  isUnpublished: (row: Row) => boolean = () => false,
): ListHistoryResponse {
  if (history === null) throw forbidden("this host keeps no history, because the setting history is false");
  const nowMs = history.nowMs();
  const sinceMs = Number(sinceS) === 0 ? 0 : nowMs - Number(sinceS) * 1000;
  const found = select(history, names, sinceMs);
  return {
    rows: found.rows.map((row) => ({ ...rowMessage(row), unpublished: isUnpublished(row) })),
    services: found.services.map(({ name, firstMs, isStartRecorded, otherLookupMs = 0 }) => ({
      name,
      firstAt: iso(firstMs),
      startRecorded: isStartRecorded,
      otherLookups: otherLookupMs > sinceMs,
    })),
    gaps: found.gaps.map(({ fromMs, untilMs }) => ({ from: iso(fromMs), until: iso(untilMs) })),
    recordedFrom: iso(found.fromMs),
    sandboxesRecordedFrom: iso(Math.max(found.fromMs, found.sandboxesFromMs)),
    at: iso(nowMs),
    overflowed: [...found.overflowed],
  };
}

/** They aren't diagnostics, because nothing is wrong with the host, and diagnostics also go to the journal and to other hosts. */
export function noticeFields(history: History | null): Pick<StatusResponse, "notices" | "noticeCount"> {
  const rows = history?.notices() ?? [];
  return { notices: rows.slice(0, NOTICES_MAX).map(rowMessage), noticeCount: rows.length };
}
