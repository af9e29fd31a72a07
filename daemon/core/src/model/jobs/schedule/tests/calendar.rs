//! Cron lines and systemd's calendar expressions: their meaning, their errors, and changes of the clock.

use super::{at, schedule, slots};
use crate::model::jobs::schedule::*;
use crate::model::time::Millis;
use proptest::prelude::*;

/// `systemd-analyze` and drover agree on each line. The table below lists the intended differences.
#[test]
fn expressions_mean_what_systemd_makes_of_them() {
    let rows = include_str!("../systemd-252.txt").lines().filter(|line| !line.starts_with('#'));
    let mut count = 0;
    for row in rows {
        let (expression, expect) = row.split_once(" | ").unwrap();
        let mut got = match parse(&format!("OnCalendar={expression}"), "", Timestamp(0)) {
            Err(_) => vec!["refused".to_owned()],
            Ok(schedule) => {
                let first = schedule.slot_after(at("2026-03-01T12:34:56Z"));
                let slots = std::iter::successors(first, |slot| schedule.slot_after(*slot));
                slots.take(4).map(|slot| slot.to_string().replace(".000", "")).collect()
            }
        };
        if got.is_empty() {
            got.push("never".into());
        }
        // drover rejects times that never occur.
        let expect = if expression == "2026-02-30" { "refused" } else { expect };
        assert_eq!(got.join(" | "), expect, "{expression}");
        count += 1;
    }
    assert!(count > 80, "the table has {count} rows");
}

#[test]
fn cron_lines() {
    // 2026-03-01 is a Sunday.
    for (line, expect) in [
        ("0 3 * * mon-fri", ["03-02T03:00", "03-03T03:00", "03-04T03:00", "03-05T03:00"]),
        ("0 3 * * 1-5", ["03-02T03:00", "03-03T03:00", "03-04T03:00", "03-05T03:00"]),
        ("30 4 1,15 * *", ["03-15T04:30", "04-01T04:30", "04-15T04:30", "05-01T04:30"]),
        // A day and a weekday: either must match…
        ("0 0 13 * fri", ["03-06T00:00", "03-13T00:00", "03-20T00:00", "03-27T00:00"]),
        ("0 0 2 * fri", ["03-02T00:00", "03-06T00:00", "03-13T00:00", "03-20T00:00"]),
        // …unless one of them starts with a star, as in crontab(5).
        ("0 0 */2 * fri", ["03-13T00:00", "03-27T00:00", "04-03T00:00", "04-17T00:00"]),
        ("*/20 8-18/5 * * *", ["03-01T13:00", "03-01T13:20", "03-01T13:40", "03-01T18:00"]),
        ("0 0 * * 0", ["03-08T00:00", "03-15T00:00", "03-22T00:00", "03-29T00:00"]),
        ("0 0 * * 7", ["03-08T00:00", "03-15T00:00", "03-22T00:00", "03-29T00:00"]),
        ("0 0 * * Sat-Sun", ["03-07T00:00", "03-08T00:00", "03-14T00:00", "03-15T00:00"]),
        ("0 0 * * sun-mon", ["03-02T00:00", "03-08T00:00", "03-09T00:00", "03-15T00:00"]),
        ("0 12 1 JAN,jul *", ["07-01T12:00", "01-01T12:00", "07-01T12:00", "01-01T12:00"]),
        ("@hourly", ["03-01T13:00", "03-01T14:00", "03-01T15:00", "03-01T16:00"]),
        ("@daily", ["03-02T00:00", "03-03T00:00", "03-04T00:00", "03-05T00:00"]),
        ("@midnight", ["03-02T00:00", "03-03T00:00", "03-04T00:00", "03-05T00:00"]),
        ("@weekly", ["03-08T00:00", "03-15T00:00", "03-22T00:00", "03-29T00:00"]),
        ("@monthly", ["04-01T00:00", "05-01T00:00", "06-01T00:00", "07-01T00:00"]),
        ("@yearly", ["01-01T00:00", "01-01T00:00", "01-01T00:00", "01-01T00:00"]),
        ("CRON_TZ=Asia/Tokyo 0 3 * * *", ["03-01T18:00", "03-02T18:00", "03-03T18:00", "03-04T18:00"]),
        ("TZ=Asia/Tokyo\n0 3 * * *", ["03-01T18:00", "03-02T18:00", "03-03T18:00", "03-04T18:00"]),
    ] {
        let schedule = schedule(line, "");
        let first = schedule.slot_after(at("2026-03-01T12:34:56Z"));
        let slots = std::iter::successors(first, |slot| schedule.slot_after(*slot));
        let slots: Vec<String> = slots.take(4).map(|slot| slot.to_string()[5..16].to_owned()).collect();
        assert_eq!(slots, expect, "{line}");
        assert_eq!(schedule.remaining_from(first, None), line.replace('\n', " "), "it is shown as it was written");
    }
}

#[test]
fn all_errors_of_a_line_are_reported_together() {
    for (text, zone, expect) in [
        ("61 25 0 13 8", "", vec!["minute: '61'", "hour: '25'", "day: '0'", "month: '13'", "weekday: '8'"]),
        ("0 0 3 * * *", "", vec!["five fields, minute hour day month weekday; this one has 6"]),
        ("0 3 * *", "", vec!["this one has 4"]),
        ("5/15 * * * *", "", vec!["write '5-59/15'"]),
        ("*/0 * * * *", "", vec!["a step from 1 to 59"]),
        ("0 0 * * fri-mon", "", vec!["write two ranges"]),
        ("0 0 L * *", "", vec!["'l' is not a number from 1 to 31"]),
        ("0 0 * foo *", "", vec!["'foo' is not a number from 1 to 12 or jan to dec"]),
        ("0 0 30 2 *", "", vec!["never comes"]),
        ("@reboot", "", vec!["is an app"]),
        ("@every 5m", "", vec!["R//PT"]),
        ("@fortnightly", "", vec!["@hourly, @daily"]),
        ("CRON_TZ=Mars 61 * * * *", "", vec!["'Mars' is not a zone", "minute: '61'"]),
        (
            "CRON_TZ=Asia/Tokyo 0 3 * * *",
            "Europe/Berlin",
            vec!["is 'Europe/Berlin', and the schedule itself names 'Asia/Tokyo'"],
        ),
        ("OnCalendar=03:00 Asia/Tokyo", "Europe/Berlin", vec!["give one of them"]),
        ("OnCalendar=*-13-32 25:61", "", vec!["month: '13'", "day: '32'", "hour: '25'", "minute: '61'"]),
        ("OnCalendar=*:*/5", "", vec!["write '0/5'"]),
        ("OnCalendar=*:*:0.5", "", vec!["whole seconds"]),
        ("OnCalendar=", "", vec!["it is empty"]),
        ("OnCalendar=Mon 03:00 *-*-*", "", vec!["'*-*-*' is none of them"]),
        // An ambiguous text is rejected, not guessed.
        ("daily", "", vec!["write 'OnCalendar=daily'"]),
        ("Mon..Fri 03:00", "", vec!["write 'OnCalendar=Mon..Fri 03:00'"]),
        ("*-*-* 03:00", "", vec!["write 'OnCalendar=*-*-* 03:00'"]),
        ("every day", "", vec!["none of the three forms"]),
    ] {
        let errors = parse(text, zone, Timestamp(0)).expect_err(text);
        assert_eq!(errors.len(), expect.len(), "{text}: {errors:?}");
        for (error, reason) in errors.iter().zip(expect) {
            assert!(error.reason.contains(reason), "{text}: {error:?} instead of {reason}");
        }
    }
}

#[test]
fn slots_when_clocks_change() {
    let spring = "2026-03-29T00:30:00+01:00";
    let autumn = "2026-10-25T01:30:00+02:00";
    for (text, from, expect) in [
        // A nightly job runs once on either day.
        ("30 2 * * *", spring, vec!["29T03:00:00+02:00", "30T02:30:00+02:00"]),
        ("OnCalendar=02:30", spring, vec!["29T03:00:00+02:00", "30T02:30:00+02:00"]),
        ("30 2 * * *", autumn, vec!["25T02:30:00+02:00", "26T02:30:00+01:00"]),
        ("OnCalendar=02:30", autumn, vec!["25T02:30:00+02:00", "26T02:30:00+01:00"]),
        // Several slots that coincide at the end of the gap run once, together with a regular slot at that time.
        ("*/15 2,3 29 3 *", spring, vec!["29T03:00:00+02:00", "29T03:15:00+02:00", "29T03:30:00+02:00"]),
        // An hourly job runs in every elapsed hour.
        ("0 * * * *", spring, vec!["29T01:00:00+01:00", "29T03:00:00+02:00", "29T04:00:00+02:00"]),
        ("30 * * * *", spring, vec!["29T00:30:00+01:00", "29T01:30:00+01:00", "29T03:30:00+02:00"]),
        ("OnCalendar=hourly", autumn, vec!["25T02:00:00+02:00", "25T02:00:00+01:00", "25T03:00:00+01:00"]),
        (
            "*/30 * * * *",
            autumn,
            vec!["25T01:30:00+02:00", "25T02:00:00+02:00", "25T02:30:00+02:00", "25T02:00:00+01:00", "25T02:30:00+01:00"],
        ),
        // A job that names its hours runs at the first occurrence.
        ("0 */2 * * *", autumn, vec!["25T02:00:00+02:00", "25T04:00:00+01:00"]),
    ] {
        let schedule = schedule(text, "Europe/Berlin");
        let got: Vec<String> = slots(&schedule, from, expect.len()).iter().map(|slot| slot[8..].replace(".000", "")).collect();
        assert_eq!(got, expect, "{text}");
    }
}

#[test]
fn in_words() {
    for (text, zone, words) in [
        ("0 3 * * mon-fri", "", "at 03:00 on Monday to Friday"),
        ("0 3,15 * * *", "", "at 03:00 and 15:00 every day"),
        ("*/15 * * * *", "", "every 15 minutes every day"),
        ("5 * * * *", "", "minute 5 of every hour every day"),
        ("*/10 8-18 * * sat,sun", "", "every 10 minutes of hour 8 to 18 on Saturday and Sunday"),
        ("0 0 1,15 * fri", "", "at 00:00 on day 1 and 15 of the month and on Friday"),
        ("0 9 1-31 * mon", "", "at 09:00 every day"),
        ("0 0 1 jan,jul *", "", "at 00:00 on day 1 of the month in January and July"),
        ("OnCalendar=*-*~01 18:00", "", "at 18:00 on the last day of the month"),
        ("OnCalendar=Mon *-05~07/1", "", "at 00:00 on day 1 to 7 counted from the end of the month if that is Monday in May"),
        ("OnCalendar=2026..2028-12-24 18:00:30", "", "at 18:00:30 on day 24 of the month in December in 2026 to 2028"),
        ("OnCalendar=*:*:0/20", "", "every 20 seconds every day"),
        ("R/2024-05-01T03:00:00Z/P1D", "", "every day from 2024-05-01 03:00:00 on"),
        ("R5/2024-05-01T03:00:00Z/PT1H30M", "", "5 times, every 1 hour 30 minutes from 2024-05-01 03:00:00 on"),
        ("R1/2024-05-01T03:00:00Z/P1D", "", "once, at 2024-05-01 03:00:00"),
        ("R0/2024-05-01T03:00:00Z/P1D", "", "never"),
    ] {
        assert_eq!(schedule(text, zone).in_words(), words, "{text}");
    }
    for (text, zone, clock, remark) in [
        ("0 3 * * *", "", "UTC", None),
        ("0 3 * * *", "Europe/Berlin", "Europe/Berlin", Some("a skipped time runs at the end of the gap")),
        ("@hourly", "Europe/Berlin", "Europe/Berlin", Some("each elapsed hour")),
        ("R/2024-05-01T03:00:00+02:00/P1D", "", "UTC+02:00", None),
        ("R/2024-05-01T03:00:00+02:00/P1D", "Europe/Berlin", "Europe/Berlin", None),
        ("R/2024-05-01T03:00/P1D", "Europe/Berlin", "Europe/Berlin", None),
        (
            "R/2024-05-01T03:00:00Z/P1D",
            "Europe/Berlin",
            "Europe/Berlin",
            Some(
                "the start's 'Z' is not applied: with a time zone the start is a wall time in Europe/Berlin, 2024-05-01T03:00:00.000+02:00",
            ),
        ),
    ] {
        let schedule = schedule(text, zone);
        assert_eq!(schedule.zone_in_words(), clock, "{text}");
        let remarks = schedule.remarks();
        assert_eq!(remarks.len(), usize::from(remark.is_some()), "{text}: {remarks:?}");
        assert!(remarks.iter().all(|text| text.contains(remark.unwrap_or_default())), "{text}: {remarks:?}");
    }
}

#[test]
fn the_stored_format_of_a_calendar_does_not_change() {
    let schedule = schedule("0 3 1 * mon", "Europe/Berlin");
    let text = serde_json::to_string(&schedule).unwrap();
    assert_eq!(
        text,
        r#"{"text":"0 3 1 * mon","zone":{"named":"Europe/Berlin"},"rule":{"calendar":{"years":[],"months":8190,"days":2,"daysFromEnd":false,"weekdays":1,"eitherDay":true,"hours":8,"minutes":1,"seconds":1}}}"#
    );
    assert_eq!(serde_json::from_str::<Schedule>(&text).unwrap(), schedule);
}

fn field(first: u8, last: u8) -> impl Strategy<Value = String> {
    let number = first..=last;
    prop_oneof![
        3 => Just("*".to_owned()),
        3 => number.clone().prop_map(|number| number.to_string()),
        1 => (1u8..=last).prop_map(|step| format!("*/{step}")),
        1 => (number.clone(), number, 1u8..=last).prop_map(|(a, b, step)| format!("{}-{}/{step}", a.min(b), a.max(b))),
    ]
}

fn any_line() -> impl Strategy<Value = String> {
    (field(0, 59), field(0, 23), field(1, 28), field(1, 12), field(0, 7))
        .prop_map(|(minute, hour, day, month, weekday)| format!("{minute} {hour} {day} {month} {weekday}"))
}

const ZONES: [&str; 6] =
    ["", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Africa/Casablanca", "America/Havana"];

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    /// Slots increase, are found from both sides, and equal those found by testing each minute.
    #[test]
    fn slots_increase_and_are_found_from_both_sides(line in any_line(), zone in prop::sample::select(ZONES.to_vec()), minute in 28_000_000i64..31_000_000) {
        let parsed = parse(&line, zone, Timestamp(0));
        prop_assume!(parsed.is_ok());
        let schedule = parsed.unwrap();
        let from = Timestamp(minute * 60_000 + 1);
        let first = schedule.slot_at_or_after(from);
        let slots: Vec<Timestamp> = std::iter::successors(first, |slot| schedule.slot_after(*slot)).take(30).collect();
        for pair in slots.windows(2) {
            prop_assert!(pair[0] < pair[1]);
            prop_assert_eq!(schedule.slot_at_or_after(pair[0]), Some(pair[0]));
            prop_assert_eq!(schedule.latest_slot_at_or_before(pair[0]), Some(pair[0]));
            prop_assert_eq!(schedule.latest_slot_at_or_before(Timestamp(pair[1].0 - 1)), Some(pair[0]));
        }
    }

    /// In a zone without changes of the clock, the slots are exactly the matching minutes.
    #[test]
    fn no_minute_is_missed(line in any_line(), minute in 28_000_000i64..31_000_000) {
        let parsed = parse(&line, "", Timestamp(0));
        prop_assume!(parsed.is_ok());
        let schedule = parsed.unwrap();
        let Rule::Calendar(calendar) = &schedule.rule else { panic!("it is one") };
        let fits = |minute: &i64| {
            let time = Timestamp(minute * 60_000).to_jiff().to_zoned(TimeZone::UTC).datetime();
            let day = calendar.days.has(time.day());
            let weekday = calendar.weekdays.has(time.weekday().to_monday_zero_offset());
            let is_day = if calendar.either_day { day || weekday } else { day && weekday };
            is_day && calendar.months.has(time.month()) && calendar.hours.has(time.hour()) && calendar.minutes.has(time.minute())
        };
        let expect: Vec<i64> = (minute..minute + 3000).filter(fits).collect();
        let end = Timestamp((minute + 3000) * 60_000);
        prop_assert_eq!(schedule.count_slots(Timestamp(minute * 60_000), end), expect.len() as u64);
        let first = schedule.slot_at_or_after(Timestamp(minute * 60_000));
        let slots = std::iter::successors(first, |slot| schedule.slot_after(*slot)).take_while(|slot| *slot < end);
        prop_assert_eq!(slots.map(|slot| slot.0 / 60_000).collect::<Vec<_>>(), expect);
    }

    /// A job that names its hours runs on each of its days, whatever the clock does, and never twice for one time.
    #[test]
    fn a_nightly_job_runs_once_a_day(hour in 0u8..24, minute in 0u8..60, zone in prop::sample::select(ZONES.to_vec())) {
        let schedule = schedule(&format!("{minute} {hour} * * *"), zone);
        let first = schedule.slot_at_or_after(at("2026-01-01T12:00:00Z"));
        let slots: Vec<Timestamp> = std::iter::successors(first, |slot| schedule.slot_after(*slot)).take(366).collect();
        for pair in slots.windows(2) {
            let hours = pair[1].since(pair[0]).0 as f64 / 3_600_000.0;
            prop_assert!((22.0..=26.0).contains(&hours), "{} h after {}", hours, pair[0]);
        }
    }
}

#[test]
fn the_number_of_slots_agrees_with_the_slots() {
    let (from, to) = (at("2026-03-28T22:59:41.500Z"), at("2026-03-30T03:00:20Z"));
    for text in [
        "OnCalendar=*:*:0/20",
        "OnCalendar=*:57/2:41,42",
        "OnCalendar=22,23,0..3:*:5",
        "R/2026-03-29T00:00:00Z/PT7S",
        "R/2026-01-31T01:00:00Z/P1M",
        "R1//P",
    ] {
        let schedule = parse(text, "UTC", from).unwrap();
        for (from, to) in [(from, to), (to, to), (to, from), (from, from + Millis(500)), (from, from + Millis(501))] {
            let slots = std::iter::successors(schedule.slot_at_or_after(from), |slot| schedule.slot_after(*slot));
            let expect = slots.take_while(|slot| *slot < to).count() as u64;
            assert_eq!(schedule.count_slots(from, to), expect, "{text} from {from} to {to}");
        }
    }
}

#[test]
fn a_long_calendar_is_rejected() {
    let years = |count: usize| format!("OnCalendar={}-01-01", vec!["2030"; count].join(","));
    assert!(parse(&years(100), "", Timestamp(0)).is_ok());
    let errors = parse(&years(1000), "", Timestamp(0)).unwrap_err();
    assert_eq!((errors.len(), errors[0].part, errors[0].reason.as_str()), (1, Part::Format, "must have at most 1024 bytes"));
}
