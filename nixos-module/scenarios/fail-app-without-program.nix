# expect: apps\.web: has no program; set `script`, `cmd`, `args` or `image`
{
  services.drover = {
    enable = true;
    master.enable = true;
    apps.web.instances = 3;
  };
}
