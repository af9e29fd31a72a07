# The part of `render.nix` for services.drover.notifiers: their definitions, their errors, and the passwords that would be in the Nix store.
{
  notifiers,
  # The name of the job with this name in services.drover.jobs.
  jobNamed,
  # Functions of `render.nix`.
  fault,
  faultsOfSecretName,
  isSecret,
  settingOf,
  warnOfAddress,
  warnOfText,
  withoutEmpty,
}:
let
  inherit (builtins)
    attrNames
    concatMap
    filter
    isString
    length
    mapAttrs
    ;

  names = filter (name: notifiers.${name}.enable or true) (attrNames notifiers);
  given = name: withoutEmpty (removeAttrs notifiers.${name} [ "enable" ]);

  mailOf = mail: mapAttrs (member: if member == "to" then map settingOf else settingOf) (withoutEmpty mail);
  convert = {
    webhook = settingOf;
    mail = mailOf;
    job = jobNamed;
  };

  faultsOf =
    name:
    let
      notifier = given name;
      mail = notifier.mail or { };
      wrong = fault "notifiers" name;
      ofSetting = option: value: if isSecret value then faultsOfSecretName (wrong "${option}.secret") value.secret else [ ];
    in
    if length (filter (member: notifier ? ${member}) (attrNames convert)) != 1 then
      wrong "" "must have exactly one of `webhook`, `mail` and `job`"
    else if notifier ? format && !notifier ? webhook then
      wrong ".format" "is only for `webhook`; remove it"
    else
      ofSetting ".webhook" notifier.webhook or null
      ++ concatMap (member: ofSetting ".mail.${member}" mail.${member}) (attrNames mail)
      ++ concatMap (ofSetting ".mail.to") mail.to or [ ];

  warningsOf =
    name:
    let
      notifier = given name;
      warn = fault "notifiers" name;
    in
    if isString notifier.mail.password or null then
      warnOfText (warn ".mail.password") "the password"
    # Whoever has the address of such a hook can write to the chat.
    else if isString notifier.webhook or null && notifier.format or null == "slack" then
      warnOfText (warn ".webhook") "the address, with its token,"
    else
      warnOfAddress (warn ".webhook") notifier.webhook or null;
in
{
  inherit names;
  definitions = map (name: { inherit name; } // mapAttrs (member: convert.${member} or (value: value)) (given name)) names;
  faults = concatMap faultsOf names;
  warnings = concatMap warningsOf names;
}
