#!/bin/sh
# Stands for systemctl in install.sh: it starts and stops the command of the unit in $unit, as its user.
set -eu
state=/run/mainstem

await() {
    for _ in $(seq 600); do
        ! "$@" || return 0
        sleep 0.1
    done
    cat $state.log
    return 1
}

case $1 in
start)
    [ ! -e $state.pid ] || exit 0
    (
        set +e
        # shellcheck disable=SC2046
        setpriv --reuid=mainstem --regid=mainstem --clear-groups -- $(sed -n 's/^ExecStart=//p' "${unit:?}") &
        echo $! >$state.pid
        wait $!
        echo $? >$state.exit
        rm $state.pid
    ) >$state.log 2>&1 &
    await curl --silent --fail --noproxy '*' http://127.0.0.1:9644/readyz
    ;;
stop)
    kill "$(cat $state.pid)"
    await test ! -e $state.pid
    [ "$(cat $state.exit)" = 0 ]
    ;;
esac
