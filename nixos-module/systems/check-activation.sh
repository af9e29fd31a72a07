# shellcheck shell=sh
# Fails with the first activation script that has failed. NixOS' init ignores such a failure, and only its log, which is the argument, has it.
before=
while IFS= read -r line; do
    case $line in
    *"Activation script snippet '"*"' failed ("*)
        # The reason of a task is short, so the store path of a program is left out.
        printf '%s\n' "$line${before:+ after: }${before#/nix/store/*: }"
        exit 1
        ;;
    esac
    before=${line:-$before}
done < "$1"
