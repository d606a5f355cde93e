#!/bin/sh
# install_machines.sh BINARY SCRATCH
#
# Installs three machines with the scripts of `mainstem cluster init`, and replaces one. Each has its own network, and its own
# /etc, /usr and /var. test_machines.py starts this in new namespaces, and everything that it changes is gone with them.
set -eux
[ $$ = 1 ] || exit 2
binary=$1
mount -t tmpfs tmpfs /run
cd "$2"
export XDG_CONFIG_HOME=$PWD PATH=/run/bin:/usr/sbin:/usr/bin NO_PROXY='*' no_proxy='*'

# In place of systemd, this runs the unit's command as its user.
mkdir -m 755 /run/bin
install "$binary" /run/bin/mainstem
cat >/run/bin/systemctl <<'END'
#!/bin/sh
[ "$1" = start ] || exit 0
cd /var/lib/mainstem
setpriv --reuid=mainstem --regid=mainstem --clear-groups -- $(sed -n 's/^ExecStart=//p' /etc/systemd/system/mainstem.service) &
echo $! >/run/last.pid
END
chmod +x /run/bin/systemctl

install_machine() {
    ip netns exec "machine-$1" sh -eu -s "$1" >>"log-$1" 2>&1 <<'END'
changes=$(mktemp -d -p /run)
for folder in etc usr var; do
    mkdir "$changes/$folder" "$changes/$folder.work"
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$changes/$folder,workdir=$changes/$folder.work" "/$folder"
done
rm -rf /var/lib/mainstem /etc/mainstem
ln -sf /run/bin/mainstem /usr/local/bin/mainstem

sh "prod/node-$1/install.sh"
sh "prod/node-$1/install.sh" 2>&1 | grep 'is not empty'
grep ^directory.id /var/lib/mainstem/data/meta.properties >>disk-ids
END
}

wait_until_healthy() {
    timeout 120 sh -c 'until mainstem doctor 2>&1 | tee health | grep "no problems"; do sleep 2; done' || { cat health; exit 1; }
}

ip link set lo up
ip link add site up type bridge
ip address add 192.0.2.100/24 dev site
mainstem cluster init prod --node 192.0.2.1 --node 192.0.2.2 --node 192.0.2.3
for n in 3 2 1; do
    ip netns add machine-$n
    ip link add cable-$n up master site type veth peer name eth0 netns machine-$n
    ip -n machine-$n address add 192.0.2.$n/24 dev eth0
    ip -n machine-$n link set eth0 up
    ip -n machine-$n link set lo up
    install_machine $n
done

mainstem profile create admin --file prod/admin.properties --use
wait_until_healthy
mainstem sql --dialect postgres -e "CREATE TABLE notes (note text PRIMARY KEY); INSERT INTO notes VALUES ('kept')"

kill -9 "$(cat /run/last.pid)"
install_machine 1
wait_until_healthy
mainstem sql --dialect postgres -e 'SELECT * FROM notes' | grep kept
[ "$(sort -u disk-ids | wc -l)" = 4 ]
