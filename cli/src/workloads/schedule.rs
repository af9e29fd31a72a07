//! `drover jobs next` and `drover jobs explain`: when a job runs, or would run with a given schedule.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{KeyValueList, Listing, Table};
use crate::{names, text};
use drover_api::drover::{Time, Upcoming};
use drover_api::routes;
use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

/// The job or schedule.
#[derive(Debug, clap::Args)]
pub(crate) struct ScheduleArgs {
    /// The name of a job, or a schedule in quotes: '0 3 * * mon-fri', 'OnCalendar=Mon..Fri 03:00', R//PT1H
    #[arg(value_name = "JOB|SCHEDULE")]
    what: String,
    /// Time zone of the schedule, such as Europe/Berlin
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
    /// Number of times
    #[arg(short = 'n', long, value_name = "N", default_value_t = 5)]
    lines: usize,
}

impl ScheduleArgs {
    async fn request(&self, context: &CommandContext) -> Result<Upcoming, Failure> {
        // Every schedule contains one of these characters, and no name does.
        let target = if self.what.contains(|c: char| c.is_whitespace() || "/@=".contains(c)) {
            routes::ShowSchedule::at().with("schedule", &self.what).with_all("zone", &self.zone)
        } else if self.zone.is_some() {
            return Err(Failure::new(Exit::Usage, "--zone is only for a schedule: a job has its own time zone")
                .remedy(format!("drover jobs explain {}", self.what)));
        } else {
            routes::ShowSchedule::at().with("job", names::job(context, &self.what).await?.job.name)
        };
        context.client.read(target.with("count", self.lines)).await
    }
}

/// `drover jobs next …`.
pub(crate) async fn next(context: &CommandContext, args: &ScheduleArgs) -> Result<Exit, Failure> {
    let upcoming = args.request(context).await?;
    let screen = &context.screen;
    let items: Vec<Value> = upcoming.next.iter().map(|at| json!({"at": at})).collect();
    screen.list(&Listing {
        kind: "next",
        names: items.iter().map(|item| item["at"].as_str().unwrap_or_default().to_owned()).collect(),
        table: times(&upcoming, screen.now()),
        items: &items,
        empty: &format!("No next time: {}", explanation(&upcoming)),
    })?;
    Ok(Exit::Ok)
}

/// `drover jobs explain …`.
pub(crate) async fn explain(context: &CommandContext, args: &ScheduleArgs) -> Result<Exit, Failure> {
    let upcoming = args.request(context).await?;
    let value = serde_json::to_value(&upcoming).expect("it is plain data");
    context.screen.object(&value, &args.what, || page(&upcoming, context.screen.now()))?;
    Ok(Exit::Ok)
}

fn explanation(upcoming: &Upcoming) -> String {
    upcoming.remarks.first().unwrap_or(&upcoming.meaning).clone()
}

fn times(upcoming: &Upcoming, now: Timestamp) -> Table {
    let zone = zone(upcoming);
    let mut table = Table::new(&["NEXT", "LEFT"]);
    for at in &upcoming.next {
        table.row(None, vec![text::instant(*at, &zone), left(*at, now)]);
    }
    table
}

fn left(at: Time, now: Timestamp) -> String {
    if at.millis() <= now.as_millisecond() { "now".to_owned() } else { text::relative(at, now) }
}

fn page(upcoming: &Upcoming, now: Timestamp) -> String {
    let zone = zone(upcoming);
    let mut list = KeyValueList::default();
    list.line("Job", upcoming.job.clone().unwrap_or_default());
    list.line("Schedule", upcoming.schedule.clone().unwrap_or_default());
    upcoming.schedules.iter().skip(1).for_each(|schedule| list.line("Schedule", schedule.clone()));
    list.line("Runs", upcoming.meaning.clone());
    list.line("Zone", upcoming.zone.clone().unwrap_or_default());
    upcoming.remarks.iter().for_each(|remark| list.line("Note", remark.clone()));
    upcoming.next.iter().for_each(|at| list.line("Next", format!("{}; {}", text::instant(*at, &zone), left(*at, now))));
    list.render()
}

/// The time zone of the schedule. Times are shown in it.
fn zone(upcoming: &Upcoming) -> TimeZone {
    let name = upcoming.zone.as_deref().unwrap_or("UTC");
    let offset = name.strip_prefix("UTC").filter(|offset| !offset.is_empty()).and_then(|offset| {
        let midnight = format!("1970-01-01T00:00{offset}");
        Pieces::parse(midnight.as_str()).ok()?.to_numeric_offset()
    });
    offset.map(TimeZone::fixed).or_else(|| TimeZone::get(name).ok()).unwrap_or(TimeZone::UTC)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn upcoming(zone: &str) -> Upcoming {
        serde_json::from_value(json!({
            "apiVersion": "drover/v1", "schedule": "0 3 * * mon-fri", "meaning": "at 03:00 on Monday to Friday", "zone": zone,
            "remarks": ["a time that clocks skip runs when they have jumped"],
            "next": ["2026-11-23T02:00:00.000Z", "2026-11-24T02:00:00.000Z"],
        }))
        .unwrap()
    }

    #[test]
    fn times_are_shown_in_the_zone_of_the_schedule() {
        let now: Timestamp = "2026-11-22T10:56:00Z".parse().unwrap();
        assert_eq!(
            page(&upcoming("Europe/Berlin"), now),
            "  Schedule: 0 3 * * mon-fri
      Runs: at 03:00 on Monday to Friday
      Zone: Europe/Berlin
      Note: a time that clocks skip runs when they have jumped
      Next: Mon 2026-11-23 03:00:00 CET; in 15h
      Next: Tue 2026-11-24 03:00:00 CET; in 1d
"
        );
        let table = times(&upcoming("UTC+05:30"), now).render(PLAIN, true);
        assert_eq!(table.lines().nth(1).unwrap().trim(), "Mon 2026-11-23 07:30:00 +05:30  in 15h");
    }
}
