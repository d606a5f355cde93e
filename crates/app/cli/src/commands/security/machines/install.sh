#!/bin/sh
# Installs this folder as the service `mainstem`. Run it as root.
#
#   install.sh                      on a new machine or disk
#   install.sh --update             on the node's machine; it restarts the service if that is needed
#   install.sh --restore OPTIONS    on a new machine or disk, with the options of `mainstem restore`
#
# An update refuses to undo what was edited on the machine, unless --discard-edits follows.
set -eu
cd "$(dirname "$0")"
home=/var/lib/mainstem
# The files as they were last installed, by which an update notices edits.
installed=/etc/mainstem/installed
# The server reads these only at its start. It notices new certificates, keys and passwords by itself.
read_at_start="server.properties secrets.env mainstem.service"
texts="$read_at_start secrets.keys ca.pem $(echo ./*.password | sed 's,\./,,g')"
PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin
export LC_ALL=C

fail() {
    echo "error: $1" >&2
    exit 1
}

# Prints the value of the setting $1 in the file $2.
setting() {
    [ ! -f "$2" ] || sed -n "s/^$1 *= *//p" "$2" | tail -n 1
}

# Prints the lines of a file that have an effect.
lines() {
    [ ! -f "$1" ] || sed -E '/^[[:space:]]*(#|$)/d; s/[[:space:]]*=[[:space:]]*/=/' "$1" | sort -u
}

place_of() {
    case $1 in
    secrets.env) echo /etc/mainstem/secrets.env ;;
    mainstem.service) echo /etc/systemd/system/mainstem.service ;;
    *) echo "$home/$1" ;;
    esac
}

is_empty() {
    [ ! -d "$1" ] || [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ]
}

check_same_node() {
    for pair in "cluster.id data/meta.properties" "node.id server.properties" "mainstem.site server.properties"; do
        key=${pair% *} file=${pair#* }
        here=$(setting "$key" "$home/$file") own=$(setting "$key" "$file")
        [ -z "$here" ] || [ -z "$own" ] || [ "$here" = "$own" ] ||
            fail "this machine has $key=$here, and this folder is for $own, so nothing was changed"
    done
}

# Prints the node ids of the controllers in the file $1. Their addresses may change.
voters() {
    setting controller.quorum.voters "$1" | tr , '\n' | cut -s -d@ -f1 | tr -d ' ' | sort -n | paste -s -d, -
}

check_same_voters() {
    here=$(voters $home/server.properties) own=$(voters server.properties)
    [ -z "$here" ] || [ -z "$own" ] || [ "$here" = "$own" ] ||
        fail "the controllers are the nodes $here, and this folder has $own, so nothing was changed; set cluster.first.nodes back, and make this folder anew"
}

# Lets this machine's program judge the new settings, while the working ones are still in place.
check_settings() {
    # Version 0.5.0 cannot do that, and a machine may run it until its turn in an upgrade.
    mainstem server --help | grep -q -e --check || return 0

    # The check reads keys and passwords. It gets this folder's, because the update may be their repair.
    trial=$(mktemp -d $home/trial.XXXXXX)
    cp server.properties "$trial/"
    for name in $texts node.pem http.pem; do
        case $name in server.properties | secrets.env | mainstem.service) continue ;; esac
        cp "$name" "$trial/"
        sed -i "s,$home/$name,$trial/$name,g" "$trial/server.properties"
    done
    chown -R mainstem:mainstem "$trial"

    status=0
    as_service secrets.env server --check "$trial/server.properties" || status=$?
    rm -r "$trial"
    [ $status = 0 ] ||
        fail "the node could not start with this folder's settings, so nothing was changed; correct cluster.properties, and make this folder anew"
}

# Prints the lines that were added to or removed from an installed file, and that this folder would undo.
lost_edits() {
    { lines "$(place_of "$1")" | sed 's/^/present /'; lines "$installed/$1" | sed 's/^/before /'; lines "$1" | sed 's/^/next /'; } |
        awk '{ kind = $1; sub(/^[a-z]* /, ""); has[kind, $0] = 1; all[$0] = 1 }
             END { for (line in all) if (has["present", line] != has["before", line] &&
                                         has["present", line] != has["next", line]) print line }'
}

check_edits() {
    for name in $texts; do
        [ -f "$(place_of "$name")" ] || continue
        lost=$(lost_edits "$name")
        [ -n "$lost" ] || continue

        # Values are secret, and so is all of a file without keys.
        keys=" ($(printf '%s\n' "$lost" | cut -s -d= -f1 | sort -u | paste -s -d' '))"
        case $name in
        server.properties) remedy="make the same change in cluster.properties, and make this folder anew" ;;
        secrets.env) remedy="make the same change in the cluster's $name, and make this folder anew" ;;
        mainstem.service) remedy="move the change to \`systemctl edit mainstem\`" ;;
        *) keys="" remedy="copy it over the cluster's $name, and make this folder anew" ;;
        esac
        fail "$(place_of "$name") has lines that this update would undo$keys, so nothing was changed; $remedy, or add --discard-edits"
    done
}

add_user() {
    getent group mainstem >/dev/null || groupadd --system mainstem
    getent passwd mainstem >/dev/null ||
        useradd --system --gid mainstem --home-dir $home --no-create-home --shell /usr/sbin/nologin mainstem
}

# The unit opens a bucket that is a folder only if that exists at the start.
prepare_buckets() {
    for key in mainstem.backup.url mainstem.remote.url mainstem.replication.url; do
        url=$(setting $key server.properties)
        folder=${url#file://}
        [ "$folder" != "$url" ] || continue

        if is_empty "$folder"; then
            # A file server may not let root do this. The check below decides.
            mkdir -p "$folder" && chown mainstem:mainstem "$folder" || true
        fi
        (cd "$folder" && runuser -u mainstem -- test -w .) ||
            fail "the user mainstem cannot write to $folder; mount it, and give that user the same id on all machines"
        [ "$(stat -c %m "$folder")" != / ] ||
            echo "warning: $folder is on this machine's own disk; all machines must share it, and it must outlive them" >&2
    done
}

# Replaces a file in one step, because the server may read it at any time.
put() {
    target=$(place_of "$1")
    case $1 in
    # systemd reads these as root, so the service must not be able to change them.
    secrets.env) install -D --mode=0600 "$1" "$target.new" ;;
    mainstem.service) install -D --mode=0644 "$1" "$target.new" ;;
    *) install --owner=mainstem --group=mainstem --mode=0600 "$1" "$target.new" ;;
    esac
    sync "$target.new"
    mv -fT "$target.new" "$target"
}

note_installed() {
    install --directory --mode=0700 $installed
    for name in $texts; do
        install --mode=0600 "$name" "$installed/$name"
    done
    sync --file-system $home /etc
}

install_node() {
    # The cluster knows a new disk by its id. With that of a lost one, it would trust votes and records that are gone.
    disk_id=$(mainstem kafka-storage random-uuid)
    install --directory --mode=0700 $home
    cp -R data $home/
    sed -i "s/^directory\.id=.*/directory.id=$disk_id/" $home/data/meta.properties
    chown -R mainstem:mainstem $home/
    sync --file-system $home

    # The settings come last, so that no interruption leaves a node that starts without its new id.
    for name in $texts node.pem http.pem; do
        # A machine with a new disk keeps its variables.
        [ "$name" = secrets.env ] && [ -e "$(place_of "$name")" ] || put "$name"
    done
    note_installed
}

update_node() {
    # The file outlasts an interrupted update, after which the files no longer differ.
    pending=/etc/mainstem/restart-pending
    for name in $read_at_start; do
        [ "$(lines "$name")" = "$(lines "$(place_of "$name")")" ] || install -D /dev/null $pending
    done

    # Topics may be encrypted with a key that this folder lacks.
    keys=$home/secrets.keys
    if [ -f $keys ] && lines $keys | grep -qvxF "$(lines secrets.keys)"; then
        copy=/etc/mainstem/secrets.keys.$(date +%Y%m%d%H%M%S)
        install -D --mode=0600 $keys "$copy"
        echo "warning: this folder lacks a key of $keys; the former keys are in $copy" >&2
    fi

    for name in $texts node.pem http.pem; do
        put "$name"
    done
    note_installed

    systemctl daemon-reload
    if [ -e $pending ]; then
        systemctl restart mainstem
        rm $pending
        echo "The service is updated and restarted. Before the next machine, wait until \`mainstem doctor\` finds no problem."
    else
        systemctl start mainstem
        echo "The service is updated, and needs no restart."
    fi
}

# Runs `mainstem` as the service would run, with the variables in the file $1. A shell must not evaluate their values.
as_service() (
    while IFS= read -r line || [ -n "$line" ]; do
        case $line in
        [A-Za-z_]*=*) export "$(printf '%s\n' "$line" | sed -E "s/^([^=]*)=([\"'])(.*)\2\$/\1=\3/")" ;;
        esac
    done <"$1"
    shift
    cd $home
    umask 027
    runuser -u mainstem -- mainstem "$@"
)

[ "$(id -u)" = 0 ] || fail "this needs root; run it with sudo"
[ -x /usr/local/bin/mainstem ] || [ -x /usr/bin/mainstem ] ||
    fail "the program mainstem is missing; copy it to /usr/local/bin"

case "$*" in
"")
    is_empty $home ||
        fail "$home is not empty, so nothing was changed; it may have the data of a node, which --update keeps"
    add_user
    prepare_buckets
    install_node
    systemctl daemon-reload
    systemctl enable mainstem
    systemctl start mainstem
    echo "The service is started."
    ;;
--update | "--update --discard-edits")
    [ -f $home/server.properties ] ||
        fail "$home has no node, so nothing was changed; mount its disk, or leave --update out on a new one"
    check_same_node
    check_same_voters
    [ $# = 2 ] || check_edits
    prepare_buckets
    check_settings
    update_node
    ;;
--restore | "--restore "*)
    shift
    add_user
    prepare_buckets
    # A machine that has had the service must not start it on half a restore, or on none.
    if is_empty $home; then
        systemctl disable --now mainstem 2>/dev/null || true
        install_node
    fi
    # An interrupted restore goes on. `mainstem restore` refuses a node that has data.
    check_same_node
    as_service /etc/mainstem/secrets.env restore -c server.properties "$@"
    systemctl daemon-reload
    systemctl enable mainstem
    echo "When all machines are restored, run \`sudo systemctl start mainstem\` on each."
    ;;
*)
    fail "cannot use \`$*\`; give no option, --update [--discard-edits], or --restore OPTIONS"
    ;;
esac
echo "This folder has the node's keys, so delete it now: $PWD"
