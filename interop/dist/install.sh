#!/bin/sh
# install.sh SCRATCH nothing | tar FILE | deb FILE
#
# Installs a package and runs the command of its service unit. `cargo xtask interop dist` starts this as the first process of
# new namespaces for processes, mounts and network, and everything that it changes is gone with them.
set -eu
[ $$ = 1 ] || { echo "run this with: cargo xtask interop dist" >&2; exit 2; }
scratch=$1 kind=$2 file=${3:-}
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
manual=$(dirname "$0")/../../docs/operations
settings=/etc/mainstem/server.properties

mount -t tmpfs tmpfs "$scratch"
for folder in etc usr var; do
    mkdir "$scratch/$folder" "$scratch/$folder.work"
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$scratch/$folder,workdir=$scratch/$folder.work" "/$folder"
done
# The package's scripts must not reach the machine's systemd, nor the server the machine's data.
mount -t tmpfs tmpfs /run
rm -rf /var/lib/mainstem /etc/mainstem
ip link set lo up
cd /

# The manual's commands find these in place of systemd, sudo and the machine that keeps the backups.
mkdir -p /run/bin /var/backups /var/other-machine
PATH=/run/bin:$PATH
cp "$(dirname "$0")/systemctl.sh" /run/bin/systemctl
cat >/run/bin/sudo <<'END'
#!/bin/sh
exec "$@"
END
cat >/run/bin/scp <<'END'
#!/bin/sh
exec cp "$1" /var/other-machine
END
chmod +x /run/bin/*

# block PAGE HEADING: prints the first block of code below a heading of the manual.
block() {
    awk -v heading="$2" '$0 ~ "^#+ " heading "$" { found = 1 } found && /^```/ { if (inside++) exit; next } inside' "$manual/$1" | grep .
}

follow() {
    commands=$(block "$@")
    sh -exc "$commands"
}

write_a_record() {
    systemd-analyze verify "$unit"
    setpriv --reuid=mainstem --regid=mainstem --clear-groups -- mainstem storage format --config $settings
    systemctl start mainstem
    mainstem topic create greetings
    echo hello | mainstem produce greetings
    systemctl stop mainstem
}

read_the_record() {
    systemctl start mainstem
    [ "$(mainstem consume greetings --offset start -e)" = hello ]
    systemctl stop mainstem
}

# Restores from the copy that has left the machine.
back_up_and_restore() {
    systemctl start mainstem
    follow backup.md 'Every night'
    echo 'after the backup' | mainstem produce greetings
    cp /var/other-machine/mainstem-*.tar.gz /var/backups/mainstem.tar.gz
    follow backup.md 'Check a backup'
    follow backup.md Restore
    read_the_record
}

set -x
case $kind in
tar)
    export unit=/usr/local/lib/systemd/system/mainstem.service
    ! id mainstem || userdel mainstem
    cd "$(dirname "$file")"
    follow running-as-a-service.md 'From the archive'
    cd /
    [ -s /usr/local/share/doc/mainstem/CHANGELOG.md ]
    [ -s /usr/local/share/doc/mainstem/docs/operations/upgrading.md ]
    mkdir /etc/systemd/system/mainstem.service.d
    write_a_record
    back_up_and_restore
    tar -tzf /var/backups/mainstem.tar.gz etc/systemd/system/mainstem.service.d
    ;;
deb)
    export unit=/usr/lib/systemd/system/mainstem.service
    rm -f /usr/local/bin/mainstem
    dpkg --install "$file"
    changed=$(dpkg --verify mainstem)
    [ -z "$changed" ]
    bash -c '. /usr/share/bash-completion/completions/mainstem && complete -p mainstem'
    write_a_record
    back_up_and_restore
    echo num.partitions=3 >>$settings
    dpkg --install "$file"
    grep -q num.partitions=3 $settings
    dpkg --purge mainstem
    [ ! -e /usr/bin/mainstem ]
    [ ! -e $settings ]
    dpkg --install "$file"
    read_the_record
    ;;
nothing) ;;
*) exit 2 ;;
esac
