# The options for the data of apps and jobs: their `volumes`, `backup`, `files` and `env`, and services.drover.secrets.
{
  lib,
  membersOf,
  mkMember,
  withUnit,
}:
let
  inherit (lib) types;

  # A path is accepted only so that `secret-checks.nix` can explain the mistake.
  secretName = types.either types.nonEmptyStr types.path // {
    description = "name of a secret";
  };

  mkTemplate = mkMember types.nonEmptyStr {
    example = "postgres://shop:\${secret.db-password|url}@db/shop";
    description = "A text with the values of secrets; see {file}`docs/guide/secrets.md`. Escape its references for Nix.";
  };

  volume = types.submodule {
    options = {
      name = lib.mkOption {
        type = types.strMatching "[A-Za-z0-9][A-Za-z0-9_.-]{0,62}";
        example = "data";
        description = "Name of the volume. With another name, the task gets another volume, and the data stays in the previous one.";
      };
      path = lib.mkOption {
        type = types.nonEmptyStr;
        example = "/var/lib/postgresql/data";
        description = "Where the task sees the volume. Without {option}`image`, a relative path is in the directory of the task.";
      };
      size = mkMember (withUnit types.numbers.positive) {
        example = "10G";
        description = "Disk space that is reserved on the node. It is also a limit if the file system has project quotas. A number is in MiB.";
      };
      of = mkMember types.nonEmptyStr {
        example = "backup";
        description = ''
          Another app or job of the same group, whose volume of this name is mounted. The task then runs on the node of that volume. Use a
          name in {option}`services.drover.apps` or {option}`services.drover.jobs`, the id of an app, or the name of a job.
        '';
      };
      readOnly = mkMember types.bool {
        description = "Whether the task can only read the volume. With {option}`of`, it can then run at the same time as the owner.";
      };
      shared = mkMember types.bool {
        description = "Whether all instances, and the apps and jobs that set this too, write one volume together on one node.";
      };
      subPath = mkMember types.nonEmptyStr {
        example = "uploads";
        description = "With {option}`image`: the file or directory in the volume that is mounted. If `null`, it is the whole volume.";
      };
      nocopy = mkMember types.bool {
        description = "With {option}`image`: whether a new volume starts without the files that the image has at its path.";
      };
    };
  };

  duration = types.either types.ints.unsigned (types.strMatching "[0-9P].*" // { description = "duration with a unit"; });

  backup = types.submodule {
    options = {
      schedule = mkMember types.nonEmptyStr {
        example = "@hourly";
        description = "A cron line or `OnCalendar=…`, in UTC unless it names a time zone. If `null`, it is `@daily`.";
      };
      keep = {
        within = mkMember duration { description = "All backups of this time are kept. If `null`, it is one day."; };
        daily = mkMember types.ints.unsigned { description = "Number of days whose last backup is kept. If `null`, it is 14."; };
        monthly = mkMember types.ints.unsigned { description = "Number of months whose last backup is kept. If `null`, it is 6."; };
      };
      maxFreeze = mkMember duration {
        example = "30s";
        description = "Longest time for which a snapshot freezes the instance. If `null`, it is 5 seconds.";
      };
      cmd = mkMember types.nonEmptyStr {
        example = "pg_basebackup -Ft -X fetch -D -";
        description = "Command line for `/bin/sh -c` in the instance that prints a tar archive of its only volume, instead of a snapshot. The example needs `wal_keep_size` in PostgreSQL.";
      };
      check = mkMember duration { description = "Time between two checks, or 0 for none. If `null`, it is 30 days."; };
    };
  };

  file = types.submodule {
    options = membersOf "files" // {
      path = lib.mkOption {
        type = types.nonEmptyStr;
        example = "/etc/shop.ini";
        description = "Where the task sees the file. Without {option}`image`, a relative path is in the directory of the task.";
      };
      text = mkMember types.str { description = "The content. Every user of this machine can read it in the Nix store."; };
      source = mkMember types.path {
        example = lib.literalExpression "./shop.ini";
        description = ''
          A file or a directory with the content: a path of Nix, or a derivation. The masters store the content, so the nodes need no Nix.
          If it changes, a switch deploys a new version.
        '';
      };
      secret = mkMember secretName {
        example = "/shop/db-password";
        description = "The secret whose value is the content; see {option}`services.drover.secrets`.";
      };
      template = mkTemplate;
      writable = mkMember types.bool {
        description = "With {option}`image`: whether it is copied into the volume that contains it, where the task can change it.";
      };
      owner = mkMember (types.strMatching "[^: ]+(:[^: ]+)?") {
        example = "forgejo";
        description = "Only in a system: the user there who owns the file, or `USER:GROUP`. If `null`, it is root.";
      };
      mode = mkMember (types.strMatching "0?[0-7]{3}") {
        example = "0755";
        description = "Permissions in octal. The defaults are in {file}`docs/guide/files.md`.";
      };
    };
  };

  secretReference = types.submodule {
    options.secret = lib.mkOption {
      type = secretName;
      description = "The secret whose value is used; see {option}`services.drover.secrets`.";
    };
  };

  secretVariable = types.submodule {
    options = {
      secret = mkMember secretName { description = "The secret whose value is used; see {option}`services.drover.secrets`."; };
      template = mkTemplate;
    };
  };

  secret = types.submodule {
    options = {
      file = mkMember types.path {
        example = lib.literalExpression ''config.sops.secrets."shop/db-password".path'';
        description = ''
          File on this machine with the value, as a string. It must not be in the Nix store, which every user can read. If its content
          has changed, a switch or a boot sets the secret again, and the apps that name it are deployed.
        '';
      };
      raw = lib.mkOption {
        type = types.bool;
        default = false;
        description = "Whether to keep the newline at the end of a {option}`file` with a single line.";
      };
      generate = lib.mkOption {
        type = types.bool;
        default = false;
        description = "Whether the masters generate a random value if the secret does not exist, as an alternative to {option}`file`.";
      };
      length = lib.mkOption {
        type = types.ints.between 8 1024;
        default = 32;
        description = "Number of letters and digits of a generated value. A change does not affect an existing secret.";
      };
    };
  };
in
{
  inherit secretReference;

  ofTask = {
    env = lib.mkOption {
      type = types.attrsOf (
        types.nullOr (
          types.oneOf [
            types.str
            types.path
            types.package
            secretVariable
          ]
        )
      );
      default = { };
      example = {
        PGUSER = "shop";
        PGPASSWORD.secret = "/shop/db-password";
      };
      description = ''
        Environment variables, as in {option}`environment`. With `NAME.secret` or `NAME.template`, the variable has secrets; see
        {option}`services.drover.secrets`.
      '';
    };

    volumes = lib.mkOption {
      type = types.listOf volume;
      default = [ ];
      example = [
        {
          name = "data";
          path = "/var/lib/postgresql/data";
        }
      ];
      description = ''
        Directories that outlive the tasks; see {file}`docs/guide/volumes.md`. Each instance has its own, and returns to their node. No switch
        and no rollback deletes a volume: only {command}`drover volumes delete` does.
      '';
    };

    backup = mkMember (types.either (types.enum [ false ]) backup) {
      example = {
        schedule = "@hourly";
        keep.daily = 30;
      };
      description = ''
        How the {option}`volumes` are backed up once the cluster has {option}`services.drover.backups`, or `false` for no backups. The
        members are `schedule`, `keep.within`, `keep.daily`, `keep.monthly`, `maxFreeze`, `cmd` and `check`; see
        {file}`docs/reference/backups.md`. A duration without a unit is in seconds. If `null`, they are backed up daily.
      '';
    };

    files = lib.mkOption {
      type = types.listOf file;
      default = [ ];
      example = lib.literalExpression ''
        [
          { path = "/etc/shop.ini"; source = ./shop.ini; }
          { path = "/run/secrets/db"; secret = "/shop/db-password"; }
        ]
      '';
      description = "Files of each task; see {file}`docs/guide/files.md`. Each has one of `text`, `source`, `secret` and `template`.";
    };
  };

  secrets = lib.mkOption {
    type = types.attrsOf secret;
    default = { };
    example = lib.literalExpression ''
      {
        "shop/api-key".file = config.sops.secrets."shop/api-key".path;
        "shop/db-password".generate = true;
      }
    '';
    description = ''
      Secrets of the cluster, for apps, jobs and notifiers. `"shop/db-password"` is the secret `/shop/db-password`. A machine
      with {option}`services.drover.apply.enable` sets them before it applies its apps and jobs; the nodes need no files. No switch and no
      rollback deletes a secret: only {command}`drover secrets delete` does.
    '';
  };
}
