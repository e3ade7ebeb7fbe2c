#!/bin/sh
# Cargo's wrapper for Weft's own crate in earlier versions. It turns optimisation off (earlier.ts).
exec "$@" -C lto=off -C opt-level=0 -C codegen-units=16
