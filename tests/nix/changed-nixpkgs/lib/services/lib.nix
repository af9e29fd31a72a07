# Stands for a nixpkgs whose files for modular services no longer fit the module. The check `module-modular` uses it.
throw "a file of modular services was imported"
