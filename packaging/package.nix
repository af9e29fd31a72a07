# Builds the two programs with the Rust tooling of nixpkgs. The file has the form that nixpkgs expects.
{
  lib,
  stdenv,
  rustPlatform,
  go-md2man,
  installShellFiles,
  pkg-config,
  pkgs,
  # Not systemdLibs, which has no compression, and so skips every file that journald writes.
  systemd,
}:
let
  root = ../.;
  manifest = lib.importTOML (root + "/Cargo.toml");
  canExecute = stdenv.buildPlatform.canExecute stdenv.hostPlatform;
in
rustPlatform.buildRustPackage (finalAttrs: {
  pname = "drover";
  inherit (manifest.workspace.package) version;

  src = lib.fileset.toSource {
    inherit root;
    fileset = lib.fileset.unions (map (path: root + "/${path}") (import ./sources.nix));
  };
  cargoLock.lockFile = root + "/Cargo.lock";

  cargoBuildFlags = [
    "--package=droverd"
    "--package=drover"
  ];
  # The tests need HAProxy, and system calls that the sandbox of Nix forbids. ./check and the VM tests run them.
  doCheck = false;

  nativeBuildInputs = [
    go-md2man
    installShellFiles
    pkg-config
  ];
  buildInputs = [ systemd ];

  # The units are for machines with Nix but without NixOS. The NixOS module reads the files in units/ itself.
  postInstall = ''
    install -D -m 644 units/*.service units/*.slice units/*.socket units/*.path units/*.target -t $out/lib/systemd/system
    install -D -m 644 units/drover-.service.d/*.conf -t $out/lib/systemd/system/drover-.service.d
    substituteInPlace $out/lib/systemd/system/droverd-{master,agent,apply,app@,app-watch@,volumes,withdraw}.service --replace-fail /usr/bin/drover $out/bin/drover
    # From the PATH of units, where the agent looks for it too.
    substituteInPlace $out/lib/systemd/system/droverd-haproxy.service --replace-fail /usr/sbin/haproxy '/usr/bin/env haproxy'
    install -D -m 644 units/sysusers.d/*.conf -t $out/lib/sysusers.d
    install -D -m 644 units/tmpfiles.d/*.conf -t $out/lib/tmpfiles.d
    mkdir manual
    bash packaging/man/make manual
  ''
  # The client generates its completions and manual pages, so the build machine must be able to run it.
  + lib.optionalString canExecute ''
    installShellCompletion --cmd drover \
      --bash <($out/bin/drover completion bash) \
      --fish <($out/bin/drover completion fish) \
      --zsh <($out/bin/drover completion zsh)
    $out/bin/drover man-pages manual
  ''
  + ''
    installManPage manual/*
  '';

  doInstallCheck = canExecute;
  installCheckPhase = ''
    runHook preInstallCheck
    test "$(echo $(ls $out/bin))" = "drover droverd"
    $out/bin/drover --version | grep --fixed-strings ${finalAttrs.version}
    printf '[master]\n[agent]\n' > check.toml
    $out/bin/droverd --check-config --config check.toml
    echo '{"jobs": [{"name": "a", "command": "true", "schedule": "CRON_TZ=Asia/Tokyo 0 3 * * *"}]}' | $out/bin/drover validate -f -
    ls $out/share/man/{man1/drover.1,man5/drover.toml.5,man8/droverd.8}*
    runHook postInstallCheck
  '';

  # The VM tests with three machines at most, and without systems.
  passthru.tests = {
    inherit
      (import ./tests.nix {
        inherit pkgs;
        drover = finalAttrs.finalPackage;
      })
      vm-bad-deploy
      vm-nixos-apps
      vm-nixos-edge
      vm-nixos-switch
      ;
  };

  meta = {
    description = "Init and cron of a cluster of systemd machines";
    homepage = manifest.workspace.package.repository;
    license = lib.licenses.asl20;
    mainProgram = "drover";
    platforms = lib.platforms.linux;
    maintainers = [ ];
  };
})
