#!/bin/sh
# scripts/ccache.sh COMPILER ARGUMENT…
# Runs the compiler through ccache, so that all checkouts and build folders share their objects.
root=$(dirname "$(dirname "$0")")
export CCACHE_BASEDIR="${CCACHE_BASEDIR:-$root}" CCACHE_NOHASHDIR=1
export CCACHE_SLOPPINESS=pch_defines,time_macros # which ccache needs for precompiled headers
export CCACHE_DEPEND=1                           # spares a run of the preprocessor
export GLIBC_TUNABLES="${GLIBC_TUNABLES:-glibc.malloc.hugetlb=1}" # spares the compiler page faults

# ccache takes an old precompiled header for an input of the new header. No other build would then find the new header
# in the cache, nor any object that is compiled with it.
previous=
for argument; do
  case "$previous $argument" in "-o "*.gch) rm -f "$argument" ;; esac
  previous=$argument
done
exec ccache "$@"
