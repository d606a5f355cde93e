#!/bin/bash
# add-java.sh JARS ROOT
#
# Writes into the folder ROOT what the image with Java adds: the JDK on the PATH, the libraries of this Debian machine that it needs,
# and Kafka's jars from the folder JARS.
set -euo pipefail
jars=$(realpath "$1")
jdk=$(dirname "$(dirname "$(realpath "$(command -v javac)")")")
umask 022
mkdir -p "$2"/var/lib/dpkg/status.d
cd "$2"

install -D --mode=644 --target-directory=opt/kafka/libs "$jars"/*.jar

# A JDK from a package has links into /etc, so their targets are copied.
mkdir -p opt/java
find -L "$jdk" -type f -not -path '*/jmods/*' -not -path '*/docs/*' -not -name src.zip -printf '%P\0' |
    tar --create --dereference --directory="$jdk" --null --files-from=- | tar --extract --directory=opt/java

# Native code in jars, such as that of Snappy, also asks for the last three.
system=/lib/$(uname -m)-linux-gnu
mapfile -t libraries < <({ ldd "$jdk"/lib/{,server/}*.so 2>/dev/null || true; } | grep -oP '/\S+(?= \(0x)' | grep -vF "$jdk" | sort -u)
owned=("$jdk/bin/java" "$jdk/bin/javac")
for file in "${libraries[@]}" "$system"/lib{dl.so.2,pthread.so.0,rt.so.1}; do
    # In the image, /lib is a link, which a folder in this layer would replace. The loader finds no library outside of it.
    case $file in
    /lib* | /usr/lib*) install -D "$file" "usr${file#/usr}" ;;
    *) install -D --target-directory=usr/lib "$file" ;;
    esac
    file=$(realpath "$file")
    owned+=("$file" "${file#/usr}")
done

for package in $({ dpkg-query --search "${owned[@]}" 2>/dev/null || true; } | grep -oP '^\S+(?=: /)' | sort -u); do
    dpkg-query --status "$package" >"var/lib/dpkg/status.d/${package%:*}"
    install -D --mode=644 {/,}"usr/share/doc/${package%:*}/copyright"
done
