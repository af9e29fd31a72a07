# The options for notifications: services.drover.notifiers, and `notify`, `notifyAfter` and `ping` of apps and jobs.
{
  lib,
  mkMember,
  withUnit,
  secretReference,
}:
let
  inherit (lib) types;

  textOrSecret = types.either types.nonEmptyStr secretReference;

  mail = types.submodule {
    options = {
      server = lib.mkOption {
        type = types.nonEmptyStr;
        example = "smtp.example.org:587";
        description = "Host of the SMTP server, and its port if that is not the usual one for {option}`tls`.";
      };
      tls = mkMember (types.enum [
        "starttls"
        "tls"
        "none"
      ]) { description = "Encryption of the connection. If `null`, it is `starttls`. With `none` there can be no password."; };
      from = lib.mkOption {
        type = textOrSecret;
        example = "drover@example.org";
        description = "Address of the sender.";
      };
      to = lib.mkOption {
        type = types.listOf textOrSecret;
        default = [ ];
        example = [ "ops@example.org" ];
        description = "Addresses of the recipients.";
      };
      user = mkMember textOrSecret { description = "Account at the server."; };
      password = mkMember textOrSecret {
        example.secret = "/ops/smtp";
        description = "Password of the account. Use `password.secret`: every user can read a string in the Nix store.";
      };
      owners = lib.mkOption {
        type = types.listOf types.nonEmptyStr;
        default = [ ];
        example = [ "example.org" ];
        description = "Domains, or `\"*\"` for all. If the `owner` of a job is an address there, it gets mail about that job.";
      };
    };
  };

  notifier = types.submodule {
    options = {
      enable = lib.mkOption {
        type = types.bool;
        default = true;
        description = "Whether to declare this notifier. If `false`, it is removed from the cluster.";
      };
      webhook = mkMember textOrSecret {
        example.secret = "/ops/chat-url";
        description = "Address to which the leader posts the messages. If it contains a token, use `webhook.secret`.";
      };
      format = mkMember (types.enum [
        "json"
        "slack"
        "ntfy"
      ]) { description = "Format of the messages for {option}`webhook`. If `null`, it is `json`."; };
      mail = mkMember mail { description = "Mail, as an alternative to {option}`webhook`."; };
      job = mkMember types.nonEmptyStr {
        example = "page-me";
        description = ''
          A job that runs with the facts in its environment, as an alternative to {option}`webhook`. Use a name in
          {option}`services.drover.jobs`, or the name of a job that is declared elsewhere.
        '';
      };
      nodes = mkMember types.bool { description = "Whether it also gets the problems of nodes, such as a loss or a full disk."; };
      covers = mkMember (types.listOf (types.strMatching "/.*")) {
        example = [ "/shop" ];
        description = ''
          It gets the problems of all apps and jobs at or below these paths, which need no `notify` for that. `"/"` includes
          the nodes and the cluster.
        '';
      };
    };
  };
in
{
  ofTask = {
    notify = lib.mkOption {
      type = types.listOf types.nonEmptyStr;
      default = [ ];
      example = [ "ops" ];
      description = "Notifiers that get a message about failures and recoveries; see {option}`services.drover.notifiers`.";
    };

    notifyAfter = mkMember (withUnit types.numbers.nonnegative) {
      example = "10min";
      description = ''
        How long an app must be down, or a run late, before it is reported. A number is in seconds. If `null`, it is 1 minute for apps and
        5 minutes for jobs.
      '';
    };
  };

  ofJob.ping = mkMember textOrSecret {
    example.secret = "/ops/backup-ping";
    description = "Address of an outside watchdog, which the leader calls when a run starts, succeeds and fails.";
  };

  notifiers = lib.mkOption {
    type = types.attrsOf notifier;
    default = { };
    example = lib.literalExpression ''
      {
        ops = {
          webhook.secret = "/ops/chat-url";
          format = "slack";
          covers = [ "/" ];
        };
      }
    '';
    description = ''
      Notifiers of the cluster; see {file}`docs/guide/notifications.md`. Each has one of `webhook`, `mail` and `job`. With `.secret`, an address or
      a password is the value of a secret in {option}`services.drover.secrets`, and stays out of the Nix store.
    '';
  };
}
