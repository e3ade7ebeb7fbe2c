"""Creates two TAPs, and passes frames between them after a delay: delay-line.py NAME NAME MS

It loses nothing while it waits for a CPU, as long as the TAPs' queues hold.
"""
import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI))
    return tap


near, far = open_tap(sys.argv[1]), open_tap(sys.argv[2])
delay = int(sys.argv[3]) / 1000
frames = collections.deque()
print("ready", flush=True)
while True:
    wait = max(frames[0][0] - time.monotonic(), 0) if frames else None
    for tap in select.select([near, far], [], [], wait)[0]:
        frames.append((time.monotonic() + delay, far if tap == near else near, os.read(tap, 65536)))
    if frames and frames[0][0] <= time.monotonic():
        _, tap, frame = frames.popleft()
        try:
            os.write(tap, frame)
        except OSError:
            pass  # that TAP isn't up yet
