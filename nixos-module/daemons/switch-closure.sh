# shellcheck shell=sh
# Switches this machine to a system that one of the keys has signed: switch-closure.sh PUBLIC_KEYS STORE_PATH
# The agent runs it as root for `drover nodes upgrade`. A master chooses the path, so nothing of it is executed before it is verified.
set -eu
keys=$1 system=$2
nix() { command nix --extra-experimental-features nix-command "$@"; }

# The root keeps the garbage collector from it until it is in the profile.
root=/run/droverd-upgrade-closure
trap 'rm -f "$root"' EXIT
nix-store --realise --option extra-trusted-public-keys "$keys" --add-root "$root" "$system" > /dev/null

# Nix trusts a content-addressed path without a signature, and every user can add one.
info=$(nix path-info --sigs "$system")
case $info in
  *[[:space:]]ca:*)
    echo "$system is content-addressed, so its signature cannot be verified" >&2
    exit 1
    ;;
esac
# Only these keys count: a public cache has signed systems too. The signature covers the names of the paths that the system refers to.
if ! nix store verify --sigs-needed 1 --option trusted-public-keys "$keys" --option secret-key-files "" "$system"; then
  echo "$system is not signed by a key in services.drover.agent.upgrade.trustedKeys" >&2
  exit 1
fi
if ! test -x "$system/bin/switch-to-configuration"; then
  echo "$system is not a NixOS system" >&2
  exit 1
fi

action=switch
for part in kernel initrd kernel-modules; do
  if test "$(readlink -e "$system/$part")" != "$(readlink -e "/run/booted-system/$part")"; then
    action=boot
  fi
done
nix-env --profile /nix/var/nix/profiles/system --set "$system"
"$system/bin/switch-to-configuration" "$action"
if test "$action" = boot; then
  touch /run/reboot-required
else
  rm -f /run/reboot-required
fi
