"""A static peer that follows docs/handshake.md, with dissononce as its Noise library. It shares no code with Weft.

noise-peer.py initiator|responder aes|either|chacha KEY_FILE OWN_ADDRESS PEER_ADDRESS [OWN_NAME PEER_NAME]

Prints `listening`, completes one handshake, and sends a ping in ESP. After the answer, it prints a line of JSON with both SPIs and the
packets that it has opened, and exits. A message that contradicts the page ends it with an exception.

It sends nothing twice. So as the initiator it needs the smaller name: Weft has its own attempt, and would insist on it if it led.
"""

import base64
import hmac
import json
import secrets
import socket
import struct
import sys
import time
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from dissononce.extras.meta.protocol.factory import NoiseProtocolFactory
from dissononce.processing.impl.cipherstate import CipherState
from dissononce.processing.impl.handshakestate import HandshakeState

PORT = 4500
LABEL = "weft handshake 1"
INITIATION = 1
RESPONSE = 2
INDEX_BITS = 3 << 29
HEADER = struct.Struct("!IIBBBB8sQ")
CIPHERS = ["aes", "either", "chacha"]
DUMMY = 59
PING = bytes.fromhex("5703000000000000")
ANSWER_START = "5704"  # see src/keys/paths/notes.ts


def listed(*texts: str) -> bytes:
    return b"".join(struct.pack("!H", len(text.encode())) + text.encode() for text in texts)


def derive(key: bytes, size_bytes: int, *texts: str) -> bytes:
    return HKDF(SHA256(), size_bytes, LABEL.encode(), listed(*texts)).derive(key)


def mac(body: bytes, sender: str, receiver: str) -> bytes:
    return hmac.digest(derive(seed, 32, "mac", sender, receiver), body, "sha256")[:16]


def start_noise(initiator: str, responder: str) -> HandshakeState:
    protocol = NoiseProtocolFactory().get_noise_protocol("Noise_NNpsk0_25519_AESGCM_SHA256")
    state = protocol.create_handshakestate()
    prologue = listed(LABEL, initiator, responder, "aes-256-gcm")
    state.initialize(protocol.pattern, initiator == own_name, prologue, psks=[derive(seed, 32, "psk", initiator, responder)])
    return state


def send_message(kind: int, cipher: str, noise: bytes) -> None:
    sender_id = derive(seed, 8, "sender", own_name, peer_name)
    body = HEADER.pack(own_spi | INDEX_BITS, 0, 1, kind, CIPHERS.index(cipher), 0, sender_id, time.time_ns() // 1_000_000) + noise
    sock.sendto(body + mac(body, own_name, peer_name), (peer_address, PORT))


def receive_message(wanted: int) -> tuple[int, str, bytes]:
    """Returns the session SPI, the cipher and the Noise message of the next handshake message of that kind."""
    while True:
        data = sock.recv(2048)
        assert len(data) == 96, data.hex()
        spi, sequence, version, kind, cipher, reserved, sender_id, time_ms = HEADER.unpack_from(data)
        assert (spi >> 29, sequence, version, reserved) == (0b111, 0, 1, 0), data.hex()
        assert sender_id == derive(seed, 8, "sender", peer_name, own_name), data.hex()
        assert abs(time_ms / 1000 - time.time()) < 600, time_ms
        assert data[80:] == mac(data[:80], peer_name, own_name), data.hex()
        if kind == wanted:
            return spi, CIPHERS[cipher], data[28:80]


def esp_key(half: CipherState) -> bytes:
    fields = ["esp", "chacha20-poly1305"] if chosen == "chacha" else ["esp"]
    return derive(half._key, 36, *fields)  # dissononce has no accessor for the key


def aead(key: bytes) -> AESGCM | ChaCha20Poly1305:
    return ChaCha20Poly1305(key[:32]) if chosen == "chacha" else AESGCM(key[:32])


def send_ping(key: bytes) -> None:
    sequence = 1
    iv = struct.pack("!Q", sequence)
    trailer = bytes([1, 2, 2, DUMMY])  # padding, its length, next header
    sealed = aead(key).encrypt(key[32:] + iv, PING + trailer, struct.pack("!IQ", own_spi, sequence))
    sock.sendto(struct.pack("!II", own_spi, sequence) + iv + sealed, (peer_address, PORT))


def receive_esp(key: bytes) -> dict[str, Any]:
    """Opens the next ESP packet. Repeated handshake messages have the sequence number 0."""
    sequence = 0
    while sequence == 0:
        data = sock.recv(2048)
        spi, sequence, iv = struct.unpack_from("!IIQ", data)
    assert (spi, iv) == (peer_spi, sequence), data.hex()
    plain = aead(key).decrypt(key[32:] + data[8:16], data[16:], struct.pack("!IQ", spi, sequence))
    return {"sequence": sequence, "nextHeader": plain[-1], "payload": plain[: -2 - plain[-2]].hex()}


role, own_wish, key_file, own_address, peer_address, *names = sys.argv[1:]
own_name, peer_name = names or (own_address, peer_address)
seed = base64.b64decode(Path(key_file).read_text().strip().removeprefix("weft2:"), validate=True)
own_spi = 1 << 31 | secrets.randbits(29)
sock = socket.socket(socket.AF_INET6 if ":" in own_address else socket.AF_INET, socket.SOCK_DGRAM)
sock.bind((own_address, PORT))
print("listening", flush=True)

written = bytearray()
payload = bytearray()
session_spi, peer_wish, initiation = receive_message(INITIATION)  # for an initiator, this only shows that Weft is ready
if role == "initiator":
    noise = start_noise(own_name, peer_name)
    noise.write_message(struct.pack("!I", own_spi), written)
    send_message(INITIATION, own_wish, bytes(written))
    session_spi, chosen, response = receive_message(RESPONSE)
    own_key, peer_key = map(esp_key, noise.read_message(response, payload))
else:
    chosen = "chacha" if own_wish != "aes" and "chacha" in (own_wish, peer_wish) else "aes"
    noise = start_noise(peer_name, own_name)
    noise.read_message(initiation, payload)
    peer_key, own_key = map(esp_key, noise.write_message(struct.pack("!I", own_spi), written))
    send_message(RESPONSE, chosen, bytes(written))
(peer_spi,) = struct.unpack("!I", payload)
assert peer_spi | INDEX_BITS == session_spi and peer_spi != session_spi, (peer_spi, session_spi)

opened: list[dict[str, Any]] = []
if role == "responder":
    opened.append(receive_esp(peer_key))  # a responder only sends with keys under which ESP has arrived
send_ping(own_key)
while not any(packet["payload"].startswith(ANSWER_START) for packet in opened):
    opened.append(receive_esp(peer_key))
print(json.dumps({"ownSpi": own_spi, "peerSpi": peer_spi, "opened": opened}), flush=True)
