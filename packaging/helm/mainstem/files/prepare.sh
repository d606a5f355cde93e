#!/bin/bash
# prepare.sh cluster | registry TOPIC GROUP | connect TOPIC... | sql | console
#
# Runs before each pod of a secured cluster. It gives a part's user its rights, and writes the part's settings with its password
# into a volume in memory. No password becomes an argument or a variable of a process.
set -euo pipefail
export LC_ALL=C XDG_CONFIG_HOME=/etc/mainstem/private/profiles
cd /etc/mainstem
umask 077
component=$1

# Passwords stand in JAAS entries and in settings files, where these characters would change them.
for user in admin node registry connect sql console; do
    if [ ! -s passwords/$user ] || [ "$(tr -d '!-~' <passwords/$user | wc -c)" != 0 ] || grep -q '["\\]' passwords/$user; then
        echo "error: the Secret needs the key $user, with an ASCII password that has no space, line break, \" or \\" >&2
        exit 2
    fi
done

# write_settings USER [PREFIX]
write_settings() {
    local password
    password=$(<"passwords/$1")
    {
        cat "settings/$1.properties"
        echo "${2:-}sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"$1\" password=\"$password\";"
        if grep -q ^ksql.schema.registry.url "settings/$1.properties"; then
            echo "ksql.schema.registry.basic.auth.user.info=$1:$password"
        fi
        [ ! -e "passwords/$1.properties" ] || cat "passwords/$1.properties"
    } >"private/$1.properties"
}

# The first one waits for the cluster. It gives up after a while, so that Kubernetes shows a failure and tries again.
allow() {
    until mainstem acl allow "$component" "$@"; do
        [ $SECONDS -lt 120 ] || exit 1
        sleep 1
    done
}

# An ACL for all topics does not open those of the platform, or those that the arguments name.
reserved=()
for prefix in _confluent-ksql- _connect- _schemas __consumer_offsets default_ksql_processing_log; do
    reserved+=(--topic "$prefix*")
done
for topic in "${@:2}"; do
    reserved+=(--topic "$topic")
done

rm -rf "$XDG_CONFIG_HOME"
write_settings admin
mainstem profile create admin --file private/admin.properties --use

case $component in
cluster) exit ;;
registry)
    write_settings registry kafkastore.
    allow read,write,create,describe-configs --topic "$2" --topic __schema_ids
    allow read --group "$3"
    ;;
connect | sql)
    write_settings "$component"
    if [ -e passwords/secrets.keys ]; then
        cat passwords/secrets.keys >private/secrets.keys
        printf '\nmainstem.secrets.key.file=%s\n' "$PWD/private/secrets.keys" >>"private/$component.properties"
    fi
    allow all --topic '*' "${reserved[@]}" --group '*' --transactional-id '*'
    ;;
console)
    write_settings console
    allow read,describe-configs --topic '*' "${reserved[@]}"
    allow describe --group '*'
    ;;
esac
allow describe,describe-configs --cluster
rm -r "$XDG_CONFIG_HOME" private/admin.properties
