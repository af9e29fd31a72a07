# shellcheck shell=bash
# Carries the ids of users and groups over when a system changes between NixOS' Perl script and userborn, or gets data from elsewhere.
# On a machine /etc/passwd does that, but /etc of a system is new at each start.
#
# The script records ids in uid-map and gid-map, and userborn in passwd and group. Both rewrite their files at each start, and never
# forget an entry, so the newer files are right. The file of the users is written last, so the next start repeats an interrupted run.
#
# Arguments: /var/lib, and the directory of userborn's files. If the system uses userborn, also its program, and the users and the groups
# with fixed ids, each as words `NAME:ID`.
set -euo pipefail
maps=$1/nixos state=$1/userborn files=$2 userborn=${3:-}

replace() {
    printf '%s\n' "$2" > "$1.new"
    sync "$1.new"
    mv "$1.new" "$1"
}

# Prints a name and an id on each line. If a removed name has the id of a present one, the present one keeps the id.
entries_of_map() {
    tr -d '{}" ' < "$maps/$1" | tr , '\n' | awk -F : -v list="$maps/$2" '
        BEGIN { getline line < list; split(line, names, " "); for (i in names) present[names[i]] = 1 }
        NF == 2 && (!($2 in name) || $1 in present) { name[$2] = $1 }
        END { for (id in name) print name[id], id }'
}

map_of_file() {
    awk -F : 'BEGIN { printf "{" } NF > 2 { printf "%s\"%s\":%s", comma, $1, $3; comma = "," } END { print "}" }' "$files/$1"
}

# userborn changes no id, and creates no entry with an id that is taken. So an entry that contradicts a fixed id must go.
make_room() {
    [ -e "$files/$1" ] || return 0
    local kept
    kept=$(awk -F : -v fixed="$2" '
        BEGIN { split(fixed, words, " "); for (i in words) { split(words[i], pair, ":"); id[pair[1]] = pair[2]; taken[pair[2]] = 1 } }
        $1 in id ? id[$1] == $3 : !($3 in taken)' "$files/$1")
    [ "$kept" = "$(cat "$files/$1")" ] || replace "$files/$1" "$kept"
}

if [ -z "$userborn" ]; then
    if [ "$files/passwd" -nt "$maps/uid-map" ]; then
        groups=$(map_of_file group)
        users=$(map_of_file passwd)
        replace "$maps/gid-map" "$groups"
        replace "$maps/uid-map" "$users"
    fi
elif [ ! -e "$files/passwd" ] && [ "$state" -nt "$maps/uid-map" ]; then
    # userborn has kept its files in /etc so far, and so has numbered the users anew at each start. The same users get the same ids again.
    if [ -e "$state/previous-userborn.json" ]; then
        mkdir -p "$files"
        "$userborn" "$state/previous-userborn.json" "$files"
    fi
elif [ "$maps/uid-map" -nt "$files/passwd" ]; then
    # userborn fills in the other fields.
    groups=$(entries_of_map gid-map declarative-groups | awk '{ print $1 ":x:" $2 ":" }')
    users=$(entries_of_map uid-map declarative-users | awk '{ print $1 ":x:" $2 ":" ($2 ? 65534 : 0) "::/var/empty:/run/current-system/sw/bin/nologin" }')
    mkdir -p "$files"
    replace "$files/group" "$groups"
    replace "$files/passwd" "$users"
fi

if [ -n "$userborn" ]; then
    make_room group "$5"
    make_room passwd "$4"
fi
