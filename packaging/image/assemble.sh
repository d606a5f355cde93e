#!/bin/bash
# assemble.sh BINARY ROOT
#
# Writes the files of the image into the folder ROOT: the binary, a few programs of this Debian machine for health checks and
# start scripts, and the paths that the images of Apache, Confluent and Bitnami have. `cargo xtask dist` runs it.
set -euo pipefail
binary=$(realpath "$1")
scripts=$(dirname "$(realpath "$0")")
umask 022
mkdir -p "$2"
cd "$2"

mkdir -p usr/{bin,sbin,lib,lib64,local/bin} etc/ssl/certs var/lib/dpkg/status.d dev proc run sys
ln -s usr/{bin,sbin,lib,lib64} .

# The programs, with the libraries that they load. ldd fails for a static binary.
install "$binary" usr/local/bin/mainstem
programs=(/bin/bash /bin/busybox /bin/curl /bin/nc.openbsd)
mapfile -t libraries < <({ ldd "${programs[@]}" "$binary" 2>/dev/null || true; } | grep -oP '/\S+(?= \(0x)' | sort -u)
owned=()
for file in "${programs[@]}" "${libraries[@]}"; do
    # The image has no ld.so.cache, so a library from another place, such as a newer compiler's, goes where the loader looks.
    case $file in
    /bin/* | /lib* | /usr/lib*) install -D "$file" ".$file" ;;
    *) install "$file" usr/lib ;;
    esac
    # dpkg knows a file under /usr, or under the link to it.
    file=$(realpath "$file")
    owned+=("$file" "${file#/usr}")
done
ln -s bash usr/bin/sh
ln -s nc.openbsd usr/bin/nc
for name in $(/bin/busybox --list); do
    [ -e "usr/bin/$name" ] || ln -s busybox "usr/bin/$name"
done

# Only the public authorities: the machine's own bundle can have private ones.
awk 1 /usr/share/ca-certificates/mozilla/*.crt >etc/ssl/certs/ca-certificates.crt

# Their licences, and their versions in the place where scanners for vulnerabilities look.
for package in ca-certificates $({ dpkg-query --search "${owned[@]}" 2>/dev/null || true; } | grep -oP '^\S+(?=: /)' | sort -u); do
    dpkg-query --status "$package" >"var/lib/dpkg/status.d/${package%:*}"
    install -D --mode=644 {/,}"usr/share/doc/${package%:*}/copyright"
done
echo 'The sources of the packages in /var/lib/dpkg/status.d are at https://snapshot.debian.org.' >usr/share/doc/SOURCES
cp -r /usr/share/common-licenses usr/share
cp -L /etc/os-release /etc/debian_version etc

printf '%s\n' root:x:0:0::/:/bin/bash mainstem:x:999:999::/mainstem:/bin/bash >etc/passwd
printf '%s\n' root:x:0: mainstem:x:999: >etc/group
echo 'hosts: files dns' >etc/nsswitch.conf

# Any user may write these, because Compose files and Kubernetes choose their own.
install --directory --mode=1777 tmp var/tmp
install --directory --mode=777 mainstem var/lib/{mainstem,kafka,kafka/data} bitnami{,/kafka} kafka opt/{,bitnami/}kafka/config \
    etc/kafka{,/secrets} etc/confluent/docker mnt/shared/config tmp/{kraft-combined,kafka}-logs \
    var/lib/zookeeper{,/data,/log} bitnami/zookeeper data
install -D --mode=644 --target-directory=mainstem/examples/shop "$scripts"/../../examples/shop/*

while read -r tool; do
    ln -s mainstem "usr/local/bin/$tool"
    ln -s mainstem "usr/local/bin/$tool.sh"
    ln -s "../local/bin/$tool"{,.sh} usr/bin
done <"$scripts/../tools.txt"
ln -s /usr/local/bin opt/kafka/bin
ln -s /usr/local/bin opt/bitnami/kafka/bin

# place SCRIPT PATH...
place() {
    for path in "${@:2}"; do install -D "$scripts/$1" "$path"; done
}
place entrypoint usr/local/bin/entrypoint entrypoint.sh opt/bitnami/scripts/kafka/entrypoint.sh
place launch etc/kafka/docker/run etc/confluent/docker/launch run.sh opt/bitnami/scripts/kafka/run.sh usr/bin/docker/run
place run etc/confluent/docker/run
place configure etc/confluent/docker/configure
place empty etc/confluent/docker/{ensure,bash-config} opt/bitnami/scripts/kafka/setup.sh
place cub usr/local/bin/{cub,ub}
# Testcontainers appends to these two.
chmod 777 etc/confluent/docker/{configure,ensure}
