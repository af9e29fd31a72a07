# Checks a job's schedule without drover, by the rules of the masters (daemon/core/src/model/jobs/schedule). There are three formats
# (docs/reference/jobs.md, "When it runs"). Only the masters check time zones, the start of an interval, and whether a date exists.
# Needs only `builtins`.
let
  inherit (builtins)
    all
    concatMap
    concatStringsSep
    elem
    elemAt
    filter
    fromJSON
    genList
    head
    isString
    length
    listToAttrs
    match
    replaceStrings
    split
    stringLength
    substring
    tail
    ;

  splitAt = separator: text: filter isString (split separator text);
  wordsOf = text: filter (word: word != "") (splitAt "[ \t\n]+" text);
  lastOf = list: elemAt list (length list - 1);
  withoutLast = list: genList (elemAt list) (length list - 1);
  lower =
    let
      characters = text: genList (index: substring index 1 text) (stringLength text);
    in
    replaceStrings (characters "ABCDEFGHIJKLMNOPQRSTUVWXYZ") (characters "abcdefghijklmnopqrstuvwxyz");

  # The number that consists of these digits, or null.
  numberOf =
    text:
    let
      parts = match "0*(0|[1-9][0-9]{0,4})" text;
    in
    if parts == null then null else fromJSON (head parts);

  isIn = first: last: number: number != null && first <= number && number <= last;

  # "mon tue wed" -> { mon = 1; tue = 2; wed = 3; }, if `first` is 1.
  numbered =
    first: text:
    let
      names = wordsOf text;
    in
    listToAttrs (
      genList (index: {
        name = elemAt names index;
        value = first + index;
      }) (length names)
    );

  faultUnless =
    isValid: name: text:
    if isValid then [ ] else [ "the ${name} '${text}' is invalid" ];

  # Cron lines.

  cronFields = [
    {
      name = "minute";
      first = 0;
      last = 59;
    }
    {
      name = "hour";
      first = 0;
      last = 23;
    }
    {
      name = "day";
      first = 1;
      last = 31;
    }
    {
      name = "month";
      first = 1;
      last = 12;
      names = numbered 1 "jan feb mar apr may jun jul aug sep oct nov dec";
    }
    {
      name = "weekday";
      first = 0;
      # Sunday is 0 and 7.
      last = 7;
      names = numbered 0 "sun mon tue wed thu fri sat";
    }
  ];

  # `*`, `5`, `1-5`, `*/10` or `8-18/2`.
  isCronItem =
    {
      first,
      last,
      names ? { },
      ...
    }:
    item:
    let
      parts = match "([^/-]+)(-([^/-]+))?(/([^/]+))?" (lower item);
      low = elemAt parts 0;
      high = elemAt parts 2;
      step = elemAt parts 4;
      value = text: names.${text} or (numberOf text);
      # In `fri-sun`, Sunday is the last day.
      end = if last == 7 && value high == 0 then 7 else value high;
      isNumber = high == null && isIn first last (value low);
      isRange =
        if low == "*" then
          high == null
        else
          high != null && isIn first last (value low) && isIn (value low) last end;
    in
    parts != null
    && (if step == null then isNumber || isRange else isRange && isIn 1 last (numberOf step));

  cronKeywords = wordsOf "@annually @daily @hourly @midnight @monthly @weekly @yearly";

  # Whether the text looks like a cron line. It may have errors.
  isCron =
    text:
    let
      words = wordsOf (withoutZone text);
    in
    length words == 5 || words != [ ] && match "@.*" (head words) != null;

  faultsOfCron =
    text:
    let
      words = wordsOf text;
      fieldFaults =
        index:
        let
          field = elemAt cronFields index;
          word = elemAt words index;
        in
        faultUnless (all (isCronItem field) (splitAt "," word)) field.name word;
    in
    if length words == 1 && elem (lower (head words)) cronKeywords then
      [ ]
    else if length words == 5 && match "[0-9*].*" (head words) != null then
      concatMap fieldFaults (genList (index: index) 5)
    else if text != "" && faultsOfEvent text == [ ] then
      [ "it is a calendar event of systemd; use `startAt`" ]
    else
      [
        "write a cron line such as '0 3 * * mon-fri', a calendar event such as 'OnCalendar=Mon..Fri 03:00', or a repeating interval such as 'R/2024-05-01T03:00:00Z/P1D'"
      ];

  # "CRON_TZ=Asia/Tokyo 0 3 * * *"
  withoutZone =
    text:
    let
      parts = match "[ \t\n]*(CRON_)?TZ=[^ \t\n]+[ \t\n]+(.*)" text;
    in
    if parts == null then text else elemAt parts 1;

  # Calendar events of systemd: [weekdays] [date] [time] [zone].

  eventKeywords = wordsOf "annually bi-annually biannually daily hourly minutely monthly quarterly semi-annually semiannually weekly yearly";

  weekdays =
    numbered 0 "monday tuesday wednesday thursday friday saturday sunday"
    // numbered 0 "mon tue wed thu fri sat sun";

  # `Mon..Fri,Sun`. systemd allows a comma at the end, and `-` instead of `..`.
  areWeekdays =
    text:
    all (
      item:
      let
        parts = match "([a-z]+)((\\.\\.|-)([a-z]+))?" item;
        low = weekdays.${elemAt parts 0} or null;
        high = elemAt parts 3;
      in
      parts != null && low != null && (high == null || isIn low 6 (weekdays.${high} or null))
    ) (splitAt "," (head (match "(.*[^,]|),?" (lower text))));

  # `*`, or a list of `5`, `1..5`, `0/15` and `8..18/2`.
  areNumbers =
    first: last: text:
    let
      value =
        text:
        let
          number = numberOf text;
        in
        # Years may have two digits.
        if first < 1000 || number == null || number >= 100 then
          number
        else if number < 70 then
          number + 2000
        else
          number + 1900;
      isItem =
        item:
        let
          parts = match "([0-9]+)(\\.\\.([0-9]+))?(/([0-9]+))?" item;
          low = value (elemAt parts 0);
          high = elemAt parts 2;
          step = elemAt parts 4;
          stepEnd = if high == null then last - low else last;
        in
        parts != null
        && isIn first last low
        && (high == null || isIn low last (value high))
        && (step == null || isIn 1 stepEnd (numberOf step));
    in
    text == "*" || all isItem (splitAt "," text);

  faultsOfDate =
    text:
    let
      parts = match "(([^-~]+)-)?([^-~]+)([-~])([^-~]+)" text;
      year = elemAt parts 1;
      month = elemAt parts 2;
      # Every month has 28 days, counted from its end.
      lastDay = if elemAt parts 3 == "~" then 28 else 31;
      day = elemAt parts 4;
    in
    if parts == null then
      faultUnless false "date" text
    else
      faultUnless (year == null || areNumbers 1970 2199 year) "year" (toString year)
      ++ faultUnless (areNumbers 1 12 month) "month" month
      ++ faultUnless (areNumbers 1 lastDay day) "day" day;

  faultsOfTime =
    text:
    let
      parts = match "([^:]+):([^:]+)(:([^:]+))?" text;
      hour = elemAt parts 0;
      minute = elemAt parts 1;
      second = elemAt parts 3;
    in
    if parts == null then
      faultUnless false "time" text
    else
      faultUnless (areNumbers 0 23 hour) "hour" hour
      ++ faultUnless (areNumbers 0 59 minute) "minute" minute
      ++ faultUnless (second == null || areNumbers 0 59 second) "second" (toString second);

  faultsOfEvent =
    text:
    let
      words = wordsOf text;
      isName = word: match "[A-Za-z].*" word != null;
      hasZone = length words > 1 && isName (lastOf words) && !areWeekdays (lastOf words);
      unzoned = if hasZone then withoutLast words else words;
      hasWeekdays = unzoned != [ ] && isName (head unzoned);
      dateAndTime = if hasWeekdays then tail unzoned else unzoned;
      hasTime = dateAndTime != [ ] && match ".*:.*" (lastOf dateAndTime) != null;
      dates = if hasTime then withoutLast dateAndTime else dateAndTime;
      isOneName = length unzoned == 1 && hasWeekdays;
    in
    if isOneName && elem (lower (head unzoned)) eventKeywords then
      [ ]
    else if unzoned == [ ] || length dates > 1 || isOneName && !areWeekdays (head unzoned) then
      [ "write a calendar event of systemd such as 'daily', '02:30' or 'Mon..Fri 03:00'" ]
    else
      faultUnless (!hasWeekdays || areWeekdays (head unzoned)) "weekday" (head unzoned)
      ++ concatMap faultsOfDate dates
      ++ (if hasTime then faultsOfTime (lastOf dateAndTime) else [ ]);

  # Repeating intervals.

  isRepeat = text: match "[ \t\n]*R.*" text != null;
  faultsOfRepeat =
    text:
    let
      date = "([0-9]+Y)?([0-9]+M)?([0-9]+W)?([0-9]+D)?";
      time = "(T([0-9]+H)?([0-9]+M)?([0-9]+S)?)?";
    in
    if match " *R[0-9]*/[^/]*/ *P${date}${time} *" text != null && match ".*T *" text == null then
      [ ]
    else
      [ "write a repeating interval as 'R/2024-05-01T03:00:00Z/P1D'" ];

  eventOf = text: match "[ \t\n]*OnCalendar=[ \t]*(.*)" text;

  faultsOf =
    text:
    if isRepeat text then
      faultsOfRepeat text
    else if eventOf text != null then
      faultsOfEvent (head (eventOf text))
    else
      faultsOfCron (withoutZone text);

  explain =
    text: what: faults:
    if faults == [ ] then null else "'${text}' is not a ${what}: ${concatStringsSep "; " faults}";
in
{
  # Whether the default time zone applies: not to a repeating interval, and not to a schedule that contains a time zone.
  takesZone =
    text:
    !isRepeat text
    && withoutZone text == text
    && (eventOf text == null || match ".* [A-Za-z][A-Za-z0-9_/+-]*" (head (eventOf text)) == null);

  # Why the text is not a schedule, or null if it is one.
  whyNot = text: explain text "schedule" (faultsOf text);

  # The same for a calendar event of systemd, without `OnCalendar=`.
  whyNotEvent =
    text:
    explain text "calendar event" (
      if isRepeat text || eventOf text != null || isCron text then
        [ "use `schedule`" ]
      else
        faultsOfEvent text
    );
}
