// Events for the control plane: an unknown SPI, the first use of a key, a key that is nearly used up, a peer that moved, a note of a peer,
// and a path that is narrower than expected. They wait in ESP_EVENTS (drawn in shared/abi.ts) until the host reads them after the batch.
// When the region is full they are lost. That only costs time, since what causes an event is sent again.
//
// Anyone can send unknown SPIs, so these wait in UNKNOWN_SPIS, where they take no room from other events.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  ESP_EVENT_BYTES, ESP_EVENT_HEADER_LENGTH, ESP_EVENT_KIND, ESP_EVENT_LOCAL, ESP_EVENT_PORT, ESP_EVENT_SA, ESP_EVENT_SENDER, ESP_EVENT_SPI,
  ESP_EVENT_UNKNOWN_SPI, RX_LOCAL_ADDRESS, RX_SENDER_ADDRESS, RX_SENDER_PORT,
} from "../shared/abi";
import { ESP_EVENTS, ESP_EVENTS_LENGTH, UNKNOWN_SPIS, UNKNOWN_SPIS_LENGTH } from "../shared/layout";
import { UNKNOWN_SPIS_MAX } from "../shared/limits";

const FIRST: u32 = 8;
/** Where a region has the number of its events. */
const COUNT = 4;

/** Empties both regions. Part of `reset`. */
export function clear(): void {
  store<u64>(ESP_EVENTS, FIRST);
  store<u64>(UNKNOWN_SPIS, FIRST);
}

/**
 * Adds an event with `length` bytes from `bytes`. The addresses of the received datagram are before `buffer`, which is 0 if there is none.
 * Reports false if there is no room.
 */
export function add(kind: u32, sa: u32, spi: u32, buffer: u32, bytes: usize, length: u32): bool {
  return addTo(ESP_EVENTS, ESP_EVENTS_LENGTH, kind, sa, spi, buffer, bytes, length);
}

/** Adds an event for the datagram of `length` bytes at `bytes`, if there is room. */
export function addUnknownSpi(spi: u32, buffer: u32, bytes: usize, length: u32): void {
  if (load<u32>(UNKNOWN_SPIS, COUNT) >= <u32>UNKNOWN_SPIS_MAX) return;
  addTo(UNKNOWN_SPIS, UNKNOWN_SPIS_LENGTH, ESP_EVENT_UNKNOWN_SPI, 0, spi, buffer, bytes, length);
}

function addTo(region: usize, room: u32, kind: u32, sa: u32, spi: u32, buffer: u32, bytes: usize, length: u32): bool {
  const used = load<u32>(region);
  const size = (ESP_EVENT_HEADER_LENGTH + length + 7) & ~7;
  if (used + size > room) return false;
  store<u32>(region, used + size);
  store<u32>(region, load<u32>(region, COUNT) + 1, COUNT);
  const event = region + used;
  memory.fill(event, 0, ESP_EVENT_HEADER_LENGTH);
  store<u32>(event, kind, ESP_EVENT_KIND);
  store<u16>(event, <u16>sa, ESP_EVENT_SA);
  store<u32>(event, spi, ESP_EVENT_SPI);
  store<u32>(event, length, ESP_EVENT_BYTES);
  if (buffer != 0) {
    store<u16>(event, load<u16>(<usize>buffer + RX_SENDER_PORT), ESP_EVENT_PORT);
    v128.store(event, v128.load(<usize>buffer + RX_SENDER_ADDRESS), ESP_EVENT_SENDER);
    v128.store(event, v128.load(<usize>buffer + RX_LOCAL_ADDRESS), ESP_EVENT_LOCAL);
  }
  memory.copy(event + ESP_EVENT_HEADER_LENGTH, bytes, length);
  return true;
}

/** Adds an event for a path MTU of `bytes`, reported by the router whose address is before `buffer`. */
export function addPathMtu(kind: u32, sa: u32, spi: u32, buffer: u32, bytes: u32): void {
  const event = <usize>ESP_EVENTS + load<u32>(ESP_EVENTS);
  if (add(kind, sa, spi, buffer, 0, 0)) store<u16>(event, <u16>min<u32>(bytes, 0xffff), ESP_EVENT_PORT);
}
