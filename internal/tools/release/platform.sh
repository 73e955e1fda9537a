#!/usr/bin/env sh
# Runs the program with this file's name for this machine's platform. The program replaces the shell, so it gets
# each signal exactly once, and the caller gets its exit code.
set -e

self=$(readlink -f -- "$0")
name=${self##*/}
name=${name%.bin}

system=$(uname -s)
case $system in
  Linux) system=linux ;;
  Darwin) system=darwin ;;
  MINGW* | MSYS* | CYGWIN*) system=win32 name=$name.exe ;;
esac
machine=$(uname -m)
case $machine in
  x86_64) machine=x64 ;;
  aarch64) machine=arm64 ;;
esac

program=${self%/bin/*}/$system-$machine/$name
if [ ! -e "$program" ]; then
  echo "@reparto/bin-all has no $name for $system-$machine: build the release with this platform in PLATFORMS" >&2
  exit 127
fi
exec "$program" "$@"
