//! A message as text: for mail, for chats and for ntfy. Its parts are single lines already ([`super::mask`]).

use drover_api::drover::{Notification, NotificationItem};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Size limits of a text, in bytes. Discord rejects more than 2,000 characters, and ntfy makes a file of 4,096 bytes.
const CHAT_BYTES_MAX: usize = 1980;
const NTFY_BYTES_MAX: usize = 3800;

/// Number of lines with which such a text lists its notices.
const SHORT_LIST_MAX: usize = 10;

/// The title, with the name of the cluster.
pub(super) fn subject(message: &Notification) -> String {
    format!("[{}] {}", message.cluster.as_deref().unwrap_or("drover"), message.title)
}

/// The complete text.
pub(super) fn for_mail(message: &Notification) -> String {
    lines(message, usize::MAX, usize::MAX).join("\n") + "\n"
}

/// The text below the title.
pub(super) fn for_ntfy(message: &Notification) -> String {
    shortened(message, NTFY_BYTES_MAX, |log_max| lines(message, SHORT_LIST_MAX, log_max))
}

/// The title and the text in one block of code, in which Slack and its like format nothing.
pub(super) fn for_chat(message: &Notification) -> String {
    let render = |log_max| {
        let lines = std::iter::once(subject(message)).chain(lines(message, SHORT_LIST_MAX, log_max));
        lines.map(|line| escaped(&line)).collect_vec()
    };
    format!("```\n{}\n```", shortened(message, CHAT_BYTES_MAX, render))
}

/// A line that cannot close the block, and has no link and no mention.
fn escaped(line: &str) -> String {
    let mut out = String::new();
    for letter in line.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '`' => out.push('\''),
            // The id of a run stays as it is, so that a command can be copied.
            '@' if !out.ends_with(|before: char| before.is_ascii_alphanumeric()) => out.push_str("@\u{200b}"),
            _ => out.push(letter),
        }
    }
    out
}

/// As many whole lines as fit. Logs lose their oldest lines if that is enough: `render` gets the number that each keeps.
fn shortened(message: &Notification, bytes_max: usize, render: impl Fn(usize) -> Vec<String>) -> String {
    let longest = message.notices.iter().map(|notice| notice.log.len()).max().unwrap_or(0);
    let fitting = (1..=longest).rev().map(&render).find(|lines| lines.join("\n").len() <= bytes_max);
    let mut out = String::new();
    for line in fitting.unwrap_or_else(|| render(longest)) {
        if out.len() + line.len() > bytes_max {
            return out + "…";
        }
        out.push_str(&line);
        out.push('\n');
    }
    out.trim_end().to_owned()
}

/// What matters most is first, because the end may be cut off.
fn lines(message: &Notification, list_max: usize, log_max: usize) -> Vec<String> {
    let mut lines = Vec::new();
    if message.dropped > 0 {
        lines.push(format!("{} earlier notices were dropped, because they could not be delivered.", message.dropped));
    }
    if let [only] = message.notices.as_slice() {
        lines.extend(section(only, log_max));
        return lines;
    }
    // The newest notice of each subject and cause, with its position and their number.
    let mut groups: BTreeMap<&str, (usize, u32)> = BTreeMap::new();
    for (position, notice) in message.notices.iter().enumerate() {
        let group = groups.entry(&notice.headline).or_default();
        *group = (position, group.1 + 1);
    }
    let mut groups: Vec<(usize, u32)> = groups.into_values().collect_vec();
    groups.sort();
    let (left_out, listed) = groups.split_at(groups.len().saturating_sub(list_max));
    for &(position, times) in listed {
        let notice = &message.notices[position];
        let times = if times > 1 { format!(" ({times} times)") } else { String::new() };
        lines.push(format!("{}{times}{}", notice.headline, detail(notice)));
    }
    if !left_out.is_empty() {
        lines.push(format!("and {} more", left_out.len()));
    }
    let warned = message.notices.iter().filter_map(|notice| Some((notice.warning.as_ref()?, notice.name.as_str())));
    for (warning, names) in warned.unique().into_group_map().into_iter().sorted() {
        let more = names.len().saturating_sub(list_max);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        lines.push(format!("Warning for {}{more}: {warning}", names.iter().take(list_max).join(", ")));
    }
    lines.extend(["Next: drover status".to_owned(), format!("Id: {}", message.id)]);
    for notice in message.notices.iter().rev().filter(|notice| notice.why.is_some() || !notice.log.is_empty()) {
        lines.push(String::new());
        lines.extend(section(notice, log_max));
    }
    lines
}

fn detail(notice: &NotificationItem) -> String {
    notice.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default()
}

/// Everything about one notice.
fn section(notice: &NotificationItem, log_max: usize) -> Vec<String> {
    let facts = [
        ("Warning", notice.warning.clone()),
        ("Time", Some(notice.at.to_string())),
        (if notice.run.is_some() { "Slot" } else { "Since" }, notice.since.map(|since| since.to_string())),
        ("Node", notice.node.clone()),
        ("Failures in a row", (notice.failures > 1).then(|| notice.failures.to_string())),
        ("Now", notice.why.clone()),
        ("Next", notice.next.clone()),
        ("Id", Some(notice.id.clone())),
    ];
    let mut lines = vec![format!("{}{}", notice.headline, detail(notice))];
    lines.extend(facts.into_iter().filter_map(|(label, value)| Some(format!("{label}: {}", value?))));
    if !notice.log.is_empty() {
        lines.push("Last lines of the log:".to_owned());
        lines.extend(notice.log.iter().skip(notice.log.len().saturating_sub(log_max)).map(|line| format!("  {line}")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_in_a_single_notice_and_in_a_list() {
        let notice = |name: &str, warning: Option<&str>| NotificationItem {
            name: name.into(),
            headline: format!("app {name} was rolled back"),
            warning: warning.map(str::to_owned),
            ..NotificationItem::default()
        };
        let notices = [notice("/db", Some("newer data")), notice("/web", None), notice("/git", Some("newer data"))];
        let text = |notices: &[NotificationItem]| for_mail(&Notification { notices: notices.to_vec(), ..Default::default() });
        assert!(text(&notices[..1]).starts_with("app /db was rolled back\nWarning: newer data\n"));
        assert!(!text(&notices[1..2]).contains("Warning"));
        assert!(text(&notices).contains("\nWarning for /db, /git: newer data\n"));
    }

    #[test]
    fn no_line_of_a_log_becomes_markup_or_a_mention() {
        let notice = NotificationItem {
            headline: "job backup failed".into(),
            next: Some("drover logs backup@17".into()),
            log: vec!["``` <!channel> @here <http://a|b> &lt;".into(), "<".repeat(2000)],
            ..NotificationItem::default()
        };
        let text = for_chat(&Notification { title: notice.headline.clone(), notices: vec![notice], ..Notification::default() });
        assert!(
            text.starts_with("```\n[drover] job backup failed\n") && text.contains("\nNext: drover logs backup@17\n"),
            "{text}"
        );
        assert!(text.ends_with("\n  ''' &lt;!channel&gt; @\u{200b}here &lt;http://a|b&gt; &amp;lt;\n…\n```"), "{text}");
    }

    #[test]
    fn a_long_log_fits_into_discord_and_keeps_its_end() {
        let log = (1..=20).map(|number| format!("{number:090}")).collect();
        let notice = NotificationItem { why: Some("x".repeat(200)), log, ..NotificationItem::default() };
        for count in [1, 3] {
            let text = for_chat(&Notification { notices: vec![notice.clone(); count], ..Notification::default() });
            assert!(text.len() <= 2000 && text.matches("020\n").count() == count, "{text}");
        }
    }
}
