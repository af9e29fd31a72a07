# Errors and warnings that keep secrets out of the Nix store, and files apart from their names. They come before the build, which would put the
# secret there. services.drover.secrets is in no definition, so it is checked here completely.
{
  apps,
  jobs,
  notifiers,
  secrets,
}:
let
  inherit (builtins)
    concatMap
    concatStringsSep
    filter
    isPath
    isString
    match
    split
    ;
  inherit (import ./values.nix) each fault isSecret quoted text toList when withoutNull;

  idOf = import ./id.nix;

  isInStore = path: match "${builtins.storeDir}(/.*)?" (toString path) != null;
  whyNotInStore = "in the Nix store, which every user can read; use a file that your secret store creates on the nodes";

  # In each of these functions, `wrong` makes the message for an option.
  ofLoaded =
    wrong: unit:
    let
      words = concatMap (line: filter isString (split " +" (text line))) (toList unit.LoadCredential or [ ]);
      found = filter (word: match "[^:]*:${builtins.storeDir}/.*" word != null) words;
    in
    when (found != [ ]) (wrong "${concatStringsSep " " found} is ${whyNotInStore}");

  ofCredential =
    wrong: name: given:
    if isInStore given then
      wrong "${toString given} is ${whyNotInStore}, such as \"/run/secrets/${name}\""
    # Without a flake, a path literal names a file of the machine that evaluates it.
    else if isPath given then
      wrong "${toString given} is a file on this machine; write the path of a file on the nodes in quotes, such as \"/run/secrets/${name}\""
    else
      [ ];

  isFile = name: !isString name || isInStore name || match "/run/(secrets|agenix|keys)/.*" name != null;
  ofName =
    wrong: name:
    when (name != null && isFile name) (
      wrong "${toString name} is a file, not the name of a secret; set services.drover.secrets.NAME.file, and write NAME here"
    );
  # For a value that may be `{ secret = NAME; }`.
  ofSetting = wrong: option: value: when (isSecret value) (ofName (wrong "${option}.secret") value.secret or null);

  ofFile =
    wrong: file:
    ofName wrong file.secret or null
    ++ when (file ? source && !isPath file.source && !isInStore file.source) (
      wrong "the source ${file.source} is not in the Nix store, so a switch would not notice its changes; write a path without quotes, or use `secret`"
    );

  ofTask =
    wrong: task:
    ofLoaded (wrong ".serviceConfig.LoadCredential") task.serviceConfig
    ++ ofLoaded (wrong ".unit.LoadCredential") task.others.unit or { }
    ++ ofLoaded (wrong ".definition.unit.LoadCredential") task.definition.unit or { }
    ++ each task.credentials (name: ofCredential (wrong ".credentials.${quoted name}") name)
    ++ concatMap (file: ofFile (why: wrong ".files" "${file.path}: ${why}") (withoutNull file)) task.files
    ++ each task.environment (variable: ofSetting wrong ".env.${quoted variable}")
    ++ ofSetting wrong ".ping" task.ping or null;

  mailOf = notifier: (withoutNull notifier).mail or { };
  ofNotifier =
    wrong: notifier:
    ofSetting wrong ".webhook" notifier.webhook or null
    ++ each (mailOf notifier) (member: value: concatMap (ofSetting wrong ".mail.${member}") (toList value));

  ofSecret =
    name: secret:
    let
      wrong = fault "secrets" name;
      given = secret.file or null;
      remedy = "use the path of a file that your secret store creates, such as config.sops.secrets.NAME.path";
      label = "[a-z0-9]([a-z0-9-]*[a-z0-9])?";
    in
    ofName (wrong "") name
    ++ when (!isFile name && match "(/${label}(\\.${label})*)*/[A-Za-z0-9_.-]+" (idOf name) == null) (
      wrong "" "'${name}' must be a path like the id of an app, such as \"/shop/db-password\"; its last part may also have capitals and '_'"
    )
    ++ (
      if (given != null) == secret.generate or false then
        wrong "" "must have either `file` or `generate = true`"
      else if isInStore given then
        wrong ".file" "${toString given} is in the Nix store, which every user can read; ${remedy}"
      else
        when (isPath given) (wrong ".file" "${toString given} is a path of Nix, which may be copied into the store; write it in quotes, or ${remedy}")
    );

  # No warning repeats the value.
  warnOfText =
    warn: what:
    warn "${what} would be in the Nix store, which every user can read; set services.drover.secrets.NAME.file, and write `{ secret = NAME; }` here";
  hasPassword = address: isString address && match "[A-Za-z]+://[^/]*@.*" address != null;
  warnOfAddress = warn: address: when (hasPassword address) (warnOfText warn "the password in the address");

  warnOfTask =
    warn: task:
    warnOfAddress (warn ".ping") task.ping or null
    ++ when (builtins.any (download: hasPassword download.uri) task.fetch) (
      warn ".fetch" "the password in an address would be in the Nix store, which every user can read; let the program download the file, with a secret in `env`"
    );

  warnOfNotifier =
    warn: notifier:
    if isString (mailOf notifier).password or null then
      warnOfText (warn ".mail.password") "the password"
    # Whoever has the address of such a hook can write to the chat.
    else if isString notifier.webhook or null && notifier.format or null == "slack" then
      warnOfText (warn ".webhook") "the address, with its token,"
    else
      warnOfAddress (warn ".webhook") notifier.webhook or null;

  ofAll =
    task: notifier:
    each apps (name: task (fault "apps" name)) ++ each jobs (name: task (fault "jobs" name)) ++ each notifiers (name: notifier (fault "notifiers" name));
in
{
  faults = ofAll ofTask ofNotifier ++ each secrets ofSecret;
  warnings = ofAll warnOfTask warnOfNotifier;
}
