# Nix runs this script when it builds the definitions of a machine. It checks $file with $drover and copies it to $out. Each line of the
# file $optionsPath contains the name that drover uses for a definition, a tab, and the option that declares it.
if "$drover" validate --help >/dev/null 2>&1; then
  if ! said=$("$drover" validate -f "$file" 2>&1); then
    while IFS=$'\t' read -r definition option; do
      said=${said//"$file: $definition: "/"$option: "}
    done <"$optionsPath"
    printf '%s\n' "$said" >&2
    exit 1
  fi
else
  echo "the definitions are not checked: $drover has no command validate"
fi
cp "$file" "$out"
