# The errors and warnings of services.drover.backups. It is a pure function of the value of services.drover and needs only `builtins`, so
# ./check tests it without nixpkgs. No message repeats the repository, which may contain a password.
{ backups, master, ... }:
let
  inherit (backups) repository;

  isSet = repository != null;
  matches = pattern: isSet && builtins.match pattern repository != null;
  faultIf = condition: option: why: if condition then [ "services.drover.backups.${option}: ${why}" ] else [ ];
in
{
  faults =
    faultIf (!isSet && (backups.keyFile != null || backups.environmentFile != null || backups.restore)) "repository"
      "must be set, such as \"s3:https://s3.example.org/shop\"; without it, the other options have no effect"
    ++
      faultIf (isSet && !matches "(s3:|rest:|sftp:|/).+") "repository"
        "must begin with s3:, rest: or sftp:, or be the absolute path of a directory that all nodes have mounted"
    ++
      faultIf (matches "/(bin|boot|dev|etc|home|lib|nix|proc|root|run|sys|tmp|usr|var/tmp)(/.*)?") "repository"
        "is in a directory of the system; mount the file system elsewhere, such as at /mnt/backups"
    ++ faultIf (isSet && !master.enable) "repository" "is set on a machine without a master; set services.drover.backups on one master only"
    # Without a key, the client would make one and print it to the journal.
    ++
      faultIf (isSet && backups.keyFile == null) "keyFile"
        "must be set; put the output of `drover backups key` into your secret store, and keep a copy outside the cluster"
    ++
      faultIf (backups.restore && !master.clusterInit) "restore"
        "is only for the machine with services.drover.master.clusterInit; the others join the restored cluster"
    ++ faultIf (backups.rehearsal && !backups.restore) "rehearsal" "needs services.drover.backups.restore"
    ++ faultIf (backups.sealed && !backups.rehearsal) "sealed" "needs services.drover.backups.rehearsal";

  warnings =
    faultIf (matches "[a-z0-9]+:[a-z]+://[^/@]*:[^/@]*@.*") "repository"
      "the password in the address would be in the Nix store, which every user can read; put RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD into `environmentFile`"
    ++
      faultIf (matches "s3:.*" && backups.environmentFile == null) "environmentFile"
        "is not set, but S3 usually needs a file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
}
