# shellcheck shell=bash
# Sets the secrets of services.drover.secrets: set-secrets.sh DROVER TIMEOUT_SECONDS [KIND NAME ARGUMENT]…
# KIND is `text` or `raw` with a file, or `generated` with a length.
#
# It runs at each switch and each boot. A machine that was off must not undo later changes, and a switch that changes nothing must not need
# a leader. So it records what it has set, and repeats that only if the leader says that the cluster lacks the secret.
# It exits with the code of `drover`.
set -eu -o pipefail
drover=$1 timeout=$2
shift 2
records=$STATE_DIRECTORY/secrets
mkdir -p "$records"

# While the machine starts, it does not wait for a leader, and systemd repeats the unit instead. Two units that wait in turn would hold up
# the boot for ever.
with_leader() {
  local input=$1 code
  shift
  systemctl is-active --quiet multi-user.target || "$drover" status --stale >/dev/null || exit
  while true; do
    "$drover" secrets "$@" <"$input" && return || code=$?
    [ "$code" = 69 ] && [ "$SECONDS" -lt "$timeout" ] && systemctl is-active --quiet multi-user.target || exit "$code"
    sleep 1
  done
}

# Sets a secret unless its record is up to date. With the fourth argument `missing`, the record does not count.
update() {
  local kind=$1 name=$2 argument=$3 record=$records/${2//\//%} before='' now
  [ "${4-}" = missing ] || [ ! -e "$record" ] || before=$(cat "$record")

  if [ "$kind" = generated ]; then
    now=generated
  elif [ -f "$argument" ]; then
    now="$(sha256sum <"$argument" | cut -d ' ' -f 1) $kind $argument"
  elif [ "${before#* }" = "$kind $argument" ]; then
    # Some deployment tools write their files after the boot.
    echo "$name keeps its value: $argument does not exist"
    now=$before
  else
    echo "$name cannot be set: $argument does not exist; let your secret store create it, or correct services.drover.secrets" >&2
    exit 1
  fi

  if [ "$now" = "$before" ]; then
    unchanged+=("$kind" "$name" "$argument")
    return
  fi
  # After a lost response the cluster may have either value.
  rm -f "$record"
  case $kind in
    generated) with_leader /dev/null generate "$name" --length "$argument" ;;
    raw) with_leader "$argument" set "$name" --raw --no-block ;;
    text) with_leader "$argument" set "$name" --no-block ;;
  esac
  echo "$now" >"$record"
  # Without the record, the boot after a power cut would replace a later value.
  sync "$record" "$records" "$STATE_DIRECTORY"
}

is_listed() { [[ $'\n'$listed$'\n' == *$'\n'"$1"$'\n'* ]]; }

unchanged=()
while [ $# -gt 0 ]; do
  update "$1" "$2" "$3"
  shift 3
done

set -- "${unchanged[@]}"
if [ $# -gt 0 ] && ! listed=$("$drover" secrets list --stale --output name); then
  echo "the secrets of the cluster are unknown, so those that have not changed here are left alone"
  exit 0
fi
while [ $# -gt 0 ]; do
  # The master that has responded may be behind.
  is_listed "$2" || listed=$(with_leader /dev/null list --output name)
  is_listed "$2" || update "$1" "$2" "$3" missing
  shift 3
done
