#!/usr/bin/python3 -IS
"""Runs a program for which the kernel seems to lack something. A seccomp filter, which children inherit, makes the system call fail.

  without.py netfilter PROGRAM [ARGUMENT...]   as without CONFIG_NETFILTER_NETLINK
  without.py bpf PROGRAM [ARGUMENT...]         as without CONFIG_BPF_SYSCALL
"""

import ctypes
import os
import platform
import struct
import sys

AF_NETLINK = 16
NETLINK_NETFILTER = 12
ENOSYS = 38
EPROTONOSUPPORT = 93
SOCKET_CALL, BPF_CALL = {"x86_64": (41, 321), "aarch64": (198, 280)}[platform.machine()]
PR_SET_SECCOMP = 22
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2
ALLOW = 0x7FFF0000
ERRNO = 0x00050000

# struct sock_filter: code, jump if true, jump if false, k. Loads read from struct seccomp_data, with nr at 0 and args[n] at 16 + 8 n.
LOAD, EQUAL, RETURN = 0x20, 0x15, 0x06
WITHOUT_BPF = [(LOAD, 0, 0, 0), (EQUAL, 1, 0, BPF_CALL), (RETURN, 0, 0, ALLOW), (RETURN, 0, 0, ERRNO | ENOSYS)]
WITHOUT_NETFILTER = [
    (LOAD, 0, 0, 0),
    (EQUAL, 0, 4, SOCKET_CALL),
    (LOAD, 0, 0, 16),
    (EQUAL, 0, 2, AF_NETLINK),
    (LOAD, 0, 0, 16 + 2 * 8),
    (EQUAL, 1, 0, NETLINK_NETFILTER),
    (RETURN, 0, 0, ALLOW),
    (RETURN, 0, 0, ERRNO | EPROTONOSUPPORT),
]
program = {"bpf": WITHOUT_BPF, "netfilter": WITHOUT_NETFILTER}[sys.argv[1]]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))


class Fprog(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("filter", ctypes.c_void_p)]


fprog = Fprog(len(program), ctypes.cast(code, ctypes.c_void_p))
libc = ctypes.CDLL(None, use_errno=True)
for option, arguments in ((PR_SET_NO_NEW_PRIVS, (1, 0)), (PR_SET_SECCOMP, (SECCOMP_MODE_FILTER, ctypes.byref(fprog)))):
    if libc.prctl(option, *arguments, 0, 0) != 0:
        sys.exit(f"prctl {option}: {os.strerror(ctypes.get_errno())}")
os.execvp(sys.argv[2], sys.argv[2:])
