# shellcheck shell=bash disable=SC2154,SC2016
# Nix runs this script when it builds the definitions of a machine. It checks $file with $drover and copies it to $out. In the messages, it
# replaces definitions and fields by the options of NixOS. Each line of the file $originsPath has, separated by tabs, the name that drover uses
# for a definition, an option, and the field that this option sets. The line of the whole definition has no field. See `origins.nix`.
declare -A definitions=() fields=()
while IFS=$'\t' read -r definition option field; do
  if [ -z "$field" ]; then
    definitions[$definition]=$option
  # The first line of a field counts.
  elif [ -z "${fields["$definition: $field"]-}" ]; then
    fields["$definition: $field"]=$option
  fi
done <"$originsPath"

# Prints the option of a definition's field, which drover writes as `sidecars(0)/unit/Nice` or `schedule/1`.
option_of() {
  local definition=$1 path start
  path=$(sed -E 's|\(([0-9]+)\)|[\1]|g; s#/([0-9]+)(/|$)#[\1]\2#g; s|/|.|g' <<<"$2")
  start=$path
  while [ -z "${fields["$definition: $start"]-}" ]; do
    if [[ $start != *[.[]* ]]; then
      printf %s "${definitions[$definition]}.$path"
      return
    fi
    start=${start%[.[]*}
  done
  printf %s "${fields["$definition: $start"]}${path#"$start"}"
}

# Prints what to add to an error whose remedy is an option that only the module has.
remedy_of() {
  case $1 in
    *.systemd.service.serviceConfig.*)
      local property=${1#*.systemd.service.serviceConfig.}
      printf '. If the service runs without it, set `serviceConfig.%s = null` in the app' "${property%%:*}"
      ;;
    *.serviceConfig.ExecStart:*) printf '. Use the option `script` or `command`' ;;
    *.serviceConfig.ExecStartPre:*) printf '. Use the option `preStart`' ;;
    *.startAt:* | *.startAt\[*) printf '. `startAt` takes calendar events of systemd, and `schedule` takes cron lines' ;;
    *".timeZone: is "*) printf '. The default is time.timeZone, unless every schedule has a zone of its own' ;;
    *": AppDefinition must either contain"*) printf ' Set `script`, `cmd`, `args`, `image` or `nixos`' ;;
    *": must have 'cmd', 'args' or 'image'") printf ', or `script`, `app` or `nixos`' ;;
  esac
}

with_options() {
  local line definition option message
  while IFS= read -r line; do
    for definition in "${!definitions[@]}"; do
      [[ $line == *"$file: $definition: "* ]] || continue
      option=${definitions[$definition]} message=${line#*"$file: $definition: "}
      if [[ $message =~ ^([A-Za-z]+([/\(][^:]*)?):\ (.*) ]]; then
        message=${BASH_REMATCH[3]}
        option=$(option_of "$definition" "${BASH_REMATCH[1]}")
      fi
      line="${line%%"$file: "*}$option: $message$(remedy_of "$option: $message")"
      break
    done
    printf '%s\n' "$line"
  done
}

if "$drover" validate --help >/dev/null 2>&1; then
  status=0
  said=$("$drover" validate -f "$file" 2>&1) || status=1
  with_options <<<"$said" >&2
  [ $status = 0 ] || exit 1
else
  echo "the definitions are not checked: $drover has no command validate"
fi
cp "$file" "$out"
