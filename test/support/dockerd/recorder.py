"""Passes Docker's requests on to the plugin, and appends their names to a file: recorder.py SOCKET PLUGIN FILE"""
import os
import re
import socket
import sys
import threading

path, plugin, log = sys.argv[1:]


def copy(source, target):
    while data := source.recv(65536):
        with open(log, "a") as file:
            for name in re.findall(rb"POST /\w+\.(\w+)", data):
                file.write(" " + name.decode())
            for key in re.findall(rb'"SandboxKey":"([^"]+)"', data):
                file.write("(namespace)" if os.path.exists(key) else "")
        target.sendall(data)
    target.close()


os.makedirs(os.path.dirname(path), exist_ok=True)
server = socket.socket(socket.AF_UNIX)
server.bind(path)
server.listen()
while True:
    docker, weft = server.accept()[0], socket.socket(socket.AF_UNIX)
    weft.connect(plugin)
    for ends in (docker, weft), (weft, docker):
        threading.Thread(target=copy, args=ends, daemon=True).start()
