# expect: apps\.web: has no program; set `script`, `cmd`, `args`, `image` or `nixos`
{
  services.drover = {
    enable = true;
    master.enable = true;
    apps.web.instances = 3;
  };
}
