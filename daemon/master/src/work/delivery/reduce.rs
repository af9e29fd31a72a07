//! Reduces a message that its receiver rejects, so that no notice blocks those behind it. A receiver that rejects everything loses nothing.

use super::outcome::{Failure, FailureKind, Outcome};
use drover_api::drover::NotificationItem;

/// Sends the notices, or the oldest ones, if necessary without the texts that come from tasks. Returns how many of them the outcome is
/// about. `send` also gets the number of notices that are dropped here. `is_suspect`: an error of the server counts as a rejection.
pub(super) async fn until_accepted<F: Future<Output = Outcome>>(
    mut items: Vec<NotificationItem>,
    is_suspect: bool,
    send: impl Fn(Vec<NotificationItem>, u64) -> F,
) -> (usize, Outcome) {
    let (all, mut accepts_others) = (items.len(), false);
    let newest = items.last().filter(|_| all > 1).cloned();
    loop {
        let failure = match send(items.clone(), 0).await {
            Err(failure) if matches!(failure.kind, FailureKind::Rejected | FailureKind::TooLarge) && all > 0 => failure,
            Err(failure) if failure.kind == FailureKind::ServerError && is_suspect && all > 0 => failure,
            outcome => return (items.len(), outcome),
        };
        let has_texts = items.iter().any(|item| item.detail.is_some() || item.why.is_some() || !item.log.is_empty());
        if items.len() > 1 && (failure.kind == FailureKind::TooLarge || !has_texts) {
            items.truncate(items.len() / 2);
        } else if has_texts {
            items.iter_mut().for_each(|item| (item.detail, item.why, item.log) = (None, None, Vec::new()));
        } else if accepts_others {
            let message = format!("the notice \"{}\" is dropped: {}", items[0].headline, failure.message);
            return (1, Err(Failure { message, kind: FailureKind::Partial }));
        } else {
            // A relay whose provider is down accepts an empty message, so only another notice proves that a server works.
            let proof = match (failure.kind, &newest) {
                (FailureKind::ServerError, None) => return (all, Err(failure)),
                (FailureKind::ServerError, Some(newest)) => vec![newest.clone()],
                _ => Vec::new(),
            };
            match send(proof, 1).await {
                Err(other) if other.kind != FailureKind::Partial => return (all, Err(other)),
                // The notice gets a last attempt, because the receiver may have recovered just now.
                _ => accepts_others = true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use FailureKind::{Partial, Rejected, ServerError, TooLarge, WrongAddress};
    use std::cell::RefCell;

    /// `rejects` gets the number and the text of a request. In the text, a notice is a letter, its log `+`, and a dropped one `-`.
    async fn check(kind: FailureKind, rejects: fn(usize, &str) -> bool, requests: &str, result: (usize, Option<FailureKind>)) {
        let item =
            |name: &str| NotificationItem { headline: name.into(), log: vec!["+".into()], ..NotificationItem::default() };
        let sent = RefCell::new(Vec::new());
        let (count, outcome) = until_accepted(vec![item("a"), item("b")], true, |items, dropped| {
            let mut text = "-".repeat(dropped as usize);
            text.extend(items.iter().map(|item| format!("{}{}", item.headline, item.log.concat())));
            sent.borrow_mut().push(text.clone());
            std::future::ready(if rejects(sent.borrow().len(), &text) {
                Err(Failure { message: text, kind })
            } else {
                Ok(text)
            })
        })
        .await;
        assert_eq!(sent.take().join(" "), requests);
        assert_eq!((count, outcome.err().map(|failure| failure.kind)), result);
    }

    #[tokio::test]
    async fn a_notice_is_dropped_only_if_its_receiver_accepts_another_message() {
        check(Rejected, |_, text| text.contains('+'), "a+b+ ab", (2, None)).await;
        check(TooLarge, |_, text| text.len() > 2, "a+b+ a+", (1, None)).await;
        check(TooLarge, |_, text| text.len() > 1, "a+b+ a+ a", (1, None)).await;
        check(Rejected, |_, text| text.contains('b'), "a+b+ ab a", (1, None)).await;
        check(Rejected, |_, text| text.contains('a'), "a+b+ ab a - a", (1, Some(Partial))).await;
        check(Rejected, |number, _| number <= 3, "a+b+ ab a - a", (1, None)).await;
        check(Rejected, |_, _| true, "a+b+ ab a -", (2, Some(Rejected))).await;
        check(ServerError, |_, text| text.contains('a'), "a+b+ ab a -b+ a", (1, Some(Partial))).await;
        check(ServerError, |_, text| text != "-", "a+b+ ab a -b+", (2, Some(ServerError))).await;
        check(WrongAddress, |_, _| true, "a+b+", (2, Some(WrongAddress))).await;
    }
}
