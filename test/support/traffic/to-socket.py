"""Passes connections on: to-socket.py FROM TO. Each is ADDRESS:PORT, or the path of a Unix socket, which programs of all namespaces reach.

It uses threads, because asyncio takes seconds to load in an emulated machine.
"""
import socket
import sys
import threading


def parse(place):
    if place.startswith("/"):
        return socket.AF_UNIX, place
    address, port = place.split(":")
    return socket.AF_INET, (address, int(port))


def copy(source, target):
    try:
        while data := source.recv(65536):
            target.sendall(data)
    except OSError:
        pass
    try:
        target.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass


def serve(client):
    family, place = parse(sys.argv[2])
    with client, socket.socket(family) as server:
        if server.connect_ex(place) != 0:
            return
        answers = threading.Thread(target=copy, args=(server, client), daemon=True)
        answers.start()
        copy(client, server)
        answers.join()


family, place = parse(sys.argv[1])
listener = socket.create_server(place, family=family)
print("ready", flush=True)
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
