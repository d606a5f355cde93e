#!/bin/sh
# Stands in for the C compiler and the archiver during a type check, which links nothing. It leaves empty libraries.
for word; do
    case $word in
        *.a) : > "${word#-out:}" ;;
    esac
done
