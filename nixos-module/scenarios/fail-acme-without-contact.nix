# expect: acme.contact
{
  imports = [ ./one-machine.nix ];
  services.drover.settings.master.acme.directory = "https://ca.example.org/directory";
}
