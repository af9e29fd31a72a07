# The absolute id of an app: "shop/web" and "/shop/web/" are "/shop/web". It needs only `builtins`.
text:
let
  inner = builtins.match "/*(.*[^/])/*" text;
in
if inner == null then "/" else "/${builtins.head inner}"
