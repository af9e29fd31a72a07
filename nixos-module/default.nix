# services.drover consists of two modules.
#
# | Folder     | Subject                                                                    |
# |------------|----------------------------------------------------------------------------|
# | `daemons/` | makes a machine a master or an agent of a cluster, or both                 |
# | `apps/`    | the apps and jobs of the cluster, and how a switch applies them            |
# | `systems/` | the part of `apps/` for those apps and jobs that are systems of NixOS      |
{
  imports = [
    ./daemons
    ./apps
  ];
}
