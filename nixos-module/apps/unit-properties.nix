# The unit properties that a task may set, and the reasons why it may not set others. This file parses the table in the Rust code of the
# masters and agents, so that there is only one table. Needs only `builtins`.
let
  inherit (builtins)
    concatMap
    elemAt
    filter
    head
    isList
    isString
    length
    match
    split
    stringLength
    substring
    ;

  source = builtins.readFile ../../daemon/core/src/model/tasks/sandbox/table.rs;

  # The text of a Rust constant that is a list.
  constant =
    name:
    let
      parts = split "const ${name}: [^=]*= &\\[\n" source;
    in
    if length parts != 3 then
      throw "sandbox/table.rs has no list ${name}"
    else
      head (split "\n];" (elemAt parts 2));

  strings = text: concatMap (part: if isList part then part else [ ]) (split "\"([^\"]*)\"" text);

  # `entry("Type", Kind::Word(&["exec", "notify"])),` and `newer("MemoryKSM", Kind::Bool, 254),`
  known = concatMap (
    line:
    let
      parts = match " *(entry|newer)\\(\"([A-Za-z]+)\", Kind::([A-Za-z]+)(.*)" line;
    in
    if parts == null then
      [ ]
    else
      [
        {
          name = elemAt parts 1;
          value = {
            kind = elemAt parts 2;
            words = strings (elemAt parts 3);
          };
        }
      ]
  ) (filter isString (split "\n" (constant "KNOWN")));

  # Entries such as `("Exec*", "a task has one program, …"),`, which may span several lines.
  pairs =
    list:
    if list == [ ] then
      [ ]
    else
      [
        {
          name = head list;
          why = elemAt list 1;
        }
      ]
      ++ pairs (builtins.tail (builtins.tail list));

  # `Exec*` matches all names that begin with `Exec`.
  stands =
    pattern: name:
    let
      end = stringLength pattern - 1;
      prefix = substring 0 end pattern;
    in
    if substring end 1 pattern == "*" then substring 0 end name == prefix else pattern == name;
in
{
  # By name: the `kind` as in Rust, and the allowed `words` if the kind has a list of them.
  known = builtins.listToAttrs known;

  # Why an unsupported property is rejected, or null if the table contains no reason for it.
  whyNot =
    let
      refused = pairs (strings (constant "REFUSED"));
    in
    name:
    let
      found = filter (entry: stands entry.name name) refused;
    in
    if found == [ ] then null else (head found).why;
}
