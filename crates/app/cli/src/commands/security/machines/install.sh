#!/bin/sh
# Installs this folder as the service `mainstem`, and starts it. Run it as root, on a new machine or disk.
set -eu
cd "$(dirname "$0")"
home=/var/lib/mainstem
PATH=$PATH:/usr/local/bin

fail() {
    echo "error: $1" >&2
    exit 1
}

[ "$(id -u)" = 0 ] || fail "this needs root; run it with sudo"
[ -x /usr/local/bin/mainstem ] || [ -x /usr/bin/mainstem ] ||
    fail "the program mainstem is missing; copy it to /usr/local/bin"
[ ! -d $home ] || [ -z "$(find $home/ -mindepth 1 -maxdepth 1 ! -name lost+found)" ] ||
    fail "$home is not empty, so nothing was changed; it may have the data of a node"

getent group mainstem >/dev/null || groupadd --system mainstem
getent passwd mainstem >/dev/null ||
    useradd --system --gid mainstem --home-dir $home --no-create-home --shell /usr/sbin/nologin mainstem

install --directory --mode=0700 $home
cp -R server.properties secrets.keys ./*.pem ./*.password data $home/
# The cluster knows a new disk by its id. With that of a lost one, it would trust votes and records that are gone.
disk_id=$(mainstem kafka-storage random-uuid)
sed -i "s/^directory\.id=.*/directory.id=$disk_id/" $home/data/meta.properties
chown -R mainstem:mainstem $home/

# systemd reads these as root, so the service must not be able to change them.
[ -e /etc/mainstem/secrets.env ] || install -D --mode=0600 secrets.env /etc/mainstem/secrets.env
install -D --mode=0644 mainstem.service /etc/systemd/system/mainstem.service
sync --file-system $home /etc

systemctl daemon-reload
systemctl enable mainstem
systemctl start mainstem
echo "The service is started. This folder has its keys, so delete it now: $PWD"
