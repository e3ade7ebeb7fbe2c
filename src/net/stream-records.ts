// How datagrams travel in a TCP stream between two hosts. Numbers are big-endian.
//
//   0        2         4
//   │ length │ segment │ datagrams of `segment` bytes each, of which the last may be shorter     a record
//   │ 0      │ 0       │ bytes, 4                                                                acknowledges so many bytes of records

export const RECORD_HEADER_BYTES = 4;
export const ACKNOWLEDGEMENT_BYTES = 8;

/** `segment`: 0 for a single datagram. */
export function writeRecordHeader(bytes: Buffer, at: number, length: number, segment: number): void {
  bytes.writeUInt16BE(length, at);
  bytes.writeUInt16BE(segment, at + 2);
}

export function encodeRecord(datagram: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(RECORD_HEADER_BYTES + datagram.length);
  writeRecordHeader(record, 0, datagram.length, 0);
  record.set(datagram, RECORD_HEADER_BYTES);
  return record;
}

export function encodeAcknowledgement(bytes: number): Buffer {
  const acknowledgement = Buffer.alloc(ACKNOWLEDGEMENT_BYTES);
  acknowledgement.writeUInt32BE(bytes, RECORD_HEADER_BYTES);
  return acknowledgement;
}

export interface StreamRecord {
  readonly datagrams: Buffer;
  readonly segment: number;
}

/** `records` has only whole records, and no acknowledgement. */
export function* recordsIn(records: Uint8Array): Generator<StreamRecord> {
  const bytes = Buffer.from(records.buffer, records.byteOffset, records.length);
  for (let at = 0; at < bytes.length;) {
    const end = at + RECORD_HEADER_BYTES + bytes.readUInt16BE(at);
    yield { datagrams: bytes.subarray(at + RECORD_HEADER_BYTES, end), segment: bytes.readUInt16BE(at + 2) };
    at = end;
  }
}
