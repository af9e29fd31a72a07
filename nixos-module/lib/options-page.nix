# docs/reference/nixos-options.md: every option of the module. The page is committed, because the book is also built without nixpkgs.
{ pkgs }:
let
  inherit (pkgs) lib;

  evaluated = import (pkgs.path + "/nixos/lib/eval-config.nix") {
    inherit lib;
    system = null;
    modules = [
      ../.
      { nixpkgs = { inherit pkgs; }; }
    ];
  };
  inherit (evaluated.options) services systemd;

  options = lib.filter (option: option.visible && !option.internal) (
    lib.optionAttrSetToDocList {
      inherit (services) drover;
      inherit (systemd.services.type.getSubOptions [ "systemd" "services" ]) droverApps;
    }
  );

  # NixOS marks code with a role, as in {file}`/etc`, which other Markdown lacks.
  withoutRoles = lib.replaceStrings (map (role: "{${role}}`") [ "command" "env" "file" "manpage" "option" "var" ]) (lib.replicate 6 "`");
  descriptionOf = option: lib.trim (withoutRoles (lib.throwIf (option.description == null) "${option.name} has no description" option.description));

  shown =
    label: value:
    let
      text = lib.trim value.text;
    in
    if value._type == "literalMD" then
      "${label}: ${withoutRoles text}"
    else if lib.hasInfix "\n" text || lib.hasInfix "`" text then
      "${label}:\n\n```nix\n${text}\n```"
    else
      "${label}: `${text}`";

  beginningOf = option: "### `${option.name}`\n\n${descriptionOf option}\n\n";
  entryOf =
    option:
    beginningOf option
    + lib.concatStringsSep "\n\n" (
      [ "Type: `${lib.replaceStrings [ "`" ] [ "" ] option.type}`" ]
      ++ lib.optional (option ? default) (shown "Default" option.default)
      ++ lib.optional (option ? example) (shown "Example" option.example)
    );

  titles = {
    apps = "Apps";
    jobs = "Jobs";
    notifiers = "Notifiers";
    secrets = "Secrets";
    settings = "Settings of the daemons";
  };
  sections = builtins.groupBy (option: titles.${lib.elemAt option.loc 2} or "Machines") options;
  sectionOf = title: lib.concatStringsSep "\n\n" ([ "## ${title}" ] ++ map entryOf sections.${title});

  committed = builtins.readFile ../../docs/reference/nixos-options.md;
  # Types are left out of the comparison, because their wording depends on the version of nixpkgs.
  beginningsIn = text: map (entry: lib.head (lib.splitString "\n\nType: " entry)) (lib.tail (lib.splitString "\n### " text));
in
rec {
  text = ''
    # Options of the NixOS module

    <!-- Do not edit. `nix eval --raw .#optionsPage.text > docs/reference/nixos-options.md` writes this page. -->

    This page lists every option of drover's NixOS module, and is generated from the module. [NixOS](nixos.md) explains how the options work together.

    ${lib.concatMapStringsSep "\n\n" sectionOf ([ "Machines" ] ++ lib.attrValues titles)}
  '';

  check =
    assert lib.assertMsg (beginningsIn text == beginningsIn committed)
      "the page of the options is out of date; run `nix eval --raw .#optionsPage.text > docs/reference/nixos-options.md`";
    pkgs.writeText "drover-options-page" "the page has every option";
}
