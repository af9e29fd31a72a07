# The manual as a book. It is a package of its own, so that a change of a page does not compile the programs again.
{
  lib,
  runCommand,
  mdbook,
  python3,
}:
runCommand "drover-book"
  {
    src = lib.fileset.toSource {
      root = ../.;
      fileset = lib.fileset.unions [
        ../docs
        ./book_links.py
      ];
    };
    nativeBuildInputs = [
      mdbook
      python3
    ];
    meta.description = "The manual of drover";
  }
  ''
    mdbook build $src/docs --dest-dir $out/share/doc/drover/html
  ''
