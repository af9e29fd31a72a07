//! `drover doctor`: finds out why this machine cannot be a node, and suggests what to do.
//!
//! [`facts`] collects information without evaluating it; [`checks`] evaluates it without doing I/O.

mod checks;
mod facts;

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, StatusDot, Style, Table};
use crate::setup::defaults::DATA_DIR;
use crate::setup::machine::with_port;
use crate::text;
use checks::{Finding, Status};
use facts::Facts;
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run it as root on a node, or with --master on a machine that is about to join. It changes nothing.

Examples:
  drover doctor
  drover doctor --master n1          can this machine join the cluster of n1?

Exit codes: 0 no errors, though there may be warnings; 1 at least one error.")]
pub(crate) struct DoctorArgs {
    /// Check the connection to this master [default: those that this machine knows]
    #[arg(long, value_name = "HOST:PORT")]
    master: Option<String>,
    /// Where droverd keeps its data
    #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
    data_dir: PathBuf,
}

/// `drover doctor`.
pub(crate) async fn run(context: &CommandContext, args: &DoctorArgs) -> Result<Exit, Failure> {
    let master = args.master.as_deref().map(with_port).transpose()?;
    let findings = checks::run_all(&Facts::collect(context, &args.data_dir, master).await);
    let screen = &context.screen;
    if screen.is_for_programs() {
        let items: Vec<_> = findings.iter().map(|finding| json!(finding)).collect();
        let names = findings.iter().map(|finding| finding.check.to_owned()).collect();
        screen.list(&Listing { kind: "findings", items: &items, names, table: Table::default(), empty: "" })?;
    } else {
        screen.print(&page(&findings, screen.out))?;
        screen.notice(&summary(&findings));
    }
    Ok(if findings.iter().any(|finding| finding.status == Status::Error) { Exit::Failed } else { Exit::Ok })
}

fn page(findings: &[Finding], style: Style) -> String {
    let width = findings.iter().map(|finding| finding.check.len()).max().unwrap_or(0);
    let mut page = String::new();
    for Finding { check, status, message, remedy } in findings {
        let dot = match status {
            Status::Ok => StatusDot::Good,
            Status::Warning => StatusDot::Warning,
            Status::Error => StatusDot::Bad,
        };
        page.push_str(&format!("{} {check:<width$}  {}\n", style.dot(dot), text::hanging(message, width + 4)));
        if let Some(remedy) = remedy {
            page.push_str(&format!("  {:<width$}  try: {}\n", "", text::hanging(remedy, width + 9)));
        }
    }
    page
}

fn summary(findings: &[Finding]) -> String {
    let count = |wanted| findings.iter().filter(|finding| finding.status == wanted).count() as u64;
    match (count(Status::Error), count(Status::Warning)) {
        (0, 0) => "no problems found".to_owned(),
        (0, warnings) => text::count(warnings, "warning"),
        (errors, 0) => text::count(errors, "error"),
        (errors, warnings) => format!("{}, {}", text::count(errors, "error"), text::count(warnings, "warning")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    #[test]
    fn each_finding_has_its_remedy_below_it() {
        let finding = |check, status, message: &str, remedy: Option<&str>| Finding {
            check,
            status,
            message: message.to_owned(),
            remedy: remedy.map(str::to_owned),
        };
        let findings = [
            finding("systemd", Status::Ok, "257.9", None),
            finding("disk", Status::Warning, "is filling up", Some("a larger one")),
            finding("clock", Status::Error, "is wrong", Some("timedatectl set-ntp true")),
        ];
        assert_eq!(
            page(&findings, PLAIN),
            "\
● systemd  257.9
! disk     is filling up
           try: a larger one
× clock    is wrong
           try: timedatectl set-ntp true
"
        );
        assert_eq!(summary(&findings), "1 error, 1 warning");
        assert_eq!(summary(&findings[..2]), "1 warning");
        assert_eq!(summary(&findings[..1]), "no problems found");
    }
}
