"""The servers of a simulated internet: files by HTTP and HTTPS, mail, and enough of MongoDB for its driver. The argument is their folder."""
import http.server
import os
import socketserver
import ssl
import struct
import sys
import threading

import bson

OP_REPLY, OP_QUERY = 1, 2004


class Mongo(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        while head := self.rfile.read(16):
            length, request, _, code = struct.unpack("<4i", head)
            self.rfile.read(length - 16)
            start = struct.pack("<iqii", 0, 0, 0, 1) if code == OP_QUERY else bytes(5)
            body = start + bson.encode({"ok": 1, "ismaster": True, "msg": "isdbgrid", "minWireVersion": 0, "maxWireVersion": 9})
            self.wfile.write(struct.pack("<4i", 16 + len(body), 1, request, OP_REPLY if code == OP_QUERY else code) + body)


class Mail(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 mx\r\n")
        for line in self.rfile:
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
            self.wfile.write(b"250 ok\r\n")


os.chdir(sys.argv[1])
files = http.server.SimpleHTTPRequestHandler
for port, handler in {25: Mail, 27017: Mongo, 443: files, 8080: files, 80: files}.items():
    server = socketserver.ThreadingTCPServer(("", port), handler)
    if port == 443:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("cert", "key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever).start()
