//! Sends a message as a mail of plain text, by SMTP.

use super::mask::Mask;
use super::outcome::{Failure, FailureKind, Outcome, RESPONSE_BYTES_MAX, root_cause};
use super::text;
use drover_api::drover::Notification;
use drover_core::model::cluster::notifier::{self, Mail};
use lettre::address::Envelope;
use lettre::message::Mailbox;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{self, AsyncSmtpTransportBuilder};
use lettre::{AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

/// How long the server has for a mail, from the name lookup to its last response.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A mail notifier with the values of its settings.
pub(super) struct Account<'a> {
    pub(super) server: &'a Mail,
    pub(super) from: String,
    pub(super) to: Vec<String>,
    /// The user and the password.
    pub(super) login: Option<(String, String)>,
}

/// `master` is the name of this master. `cluster` makes the `Message-ID` unique.
pub(super) async fn send(account: &Account<'_>, master: &str, cluster: uuid::Uuid, message: &Notification) -> Outcome {
    let mail = build(account, cluster, message)?;
    let mut mask = Mask::default();
    for mailbox in account.to.iter().chain([&account.from]).filter_map(|text| text.parse::<Mailbox>().ok()) {
        mask.add(mailbox.email.as_ref());
    }
    if let Some((user, password)) = &account.login {
        mask.add(user);
        mask.add(password);
    }
    let attempts = async {
        let (transport, text) = (transport(account, master).await?.build::<Tokio1Executor>(), mail.formatted());
        match attempt(&transport, mail.envelope(), &text, &mask).await {
            // One wrong address must not keep the mail from the others.
            Err(first) if first.is_permanent() && account.to.len() > 1 => {
                // One by one, because lettre would also skip an address that the server only defers.
                let (mut is_delivered, mut deferred, mut rejected) = (false, None, None);
                for address in mail.envelope().to() {
                    let Ok(envelope) = Envelope::new(mail.envelope().from().cloned(), vec![address.clone()]) else { continue };
                    match attempt(&transport, &envelope, &text, &mask).await {
                        Ok(_) => is_delivered = true,
                        Err(failure) if failure.kind == FailureKind::WrongAddress => {}
                        Err(failure) if failure.is_permanent() => rejected = Some(failure),
                        Err(failure) => deferred = Some(failure),
                    }
                }
                let partial =
                    Failure { message: format!("not all addresses got it: {}", first.message), kind: FailureKind::Partial };
                Err(deferred.unwrap_or(if is_delivered { partial } else { rejected.unwrap_or(first) }))
            }
            outcome => outcome,
        }
    };
    tokio::time::timeout(TIMEOUT, attempts).await.unwrap_or_else(|_| Err(Failure::timeout(TIMEOUT)))
}

async fn attempt(transport: &AsyncSmtpTransport<Tokio1Executor>, envelope: &Envelope, text: &[u8], mask: &Mask) -> Outcome {
    let response = transport.send_raw(envelope, text).await.map_err(|error| failure(&error, mask))?;
    Ok(format!("{} {}", response.code(), mask.line(response.first_line().unwrap_or_default(), RESPONSE_BYTES_MAX)))
}

fn build(account: &Account<'_>, cluster: uuid::Uuid, message: &Notification) -> Result<Message, Failure> {
    let mailbox =
        |text: &str, key: &str| text.parse::<Mailbox>().map_err(|_| Failure::temporary(format!("`{key}` is no mail address")));
    let id = message.id.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '+', "-");
    let mut mail = Message::builder()
        .from(mailbox(&account.from, "from")?)
        .subject(text::subject(message))
        .message_id(Some(format!("<{id}@{cluster}.drover>")))
        // So that no vacation program replies (RFC 3834).
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned()))
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("MIME-Version"), "1.0".to_owned()))
        .header(ContentType::TEXT_PLAIN)
        .header(ContentTransferEncoding::QuotedPrintable);
    for address in &account.to {
        mail = mail.to(mailbox(address, "to")?);
    }
    mail.body(text::for_mail(message)).map_err(|error| Failure::temporary(format!("the mail cannot be made: {error}")))
}

async fn transport(account: &Account<'_>, master: &str) -> Result<AsyncSmtpTransportBuilder, Failure> {
    let host = account.server.host.trim_matches(['[', ']']);
    let tls = match account.server.tls {
        notifier::Tls::None => Tls::None,
        notifier::Tls::StartTls => Tls::Required(tls_parameters(host.to_owned()).await?),
        notifier::Tls::Tls => Tls::Wrapper(tls_parameters(host.to_owned()).await?),
    };
    let transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
        .port(account.server.port)
        .hello_name(greeting(master, (host, account.server.port)).await)
        // For each address of the host, so that the next one has a chance.
        .timeout(Some(TIMEOUT / 3))
        .tls(tls);
    Ok(match account.login.clone() {
        Some((user, password)) => transport.credentials(Credentials::new(user, password)),
        None => transport,
    })
}

/// The master's name if that is a full one, otherwise the address from which it reaches the server (RFC 5321, 4.1.4).
async fn greeting(master: &str, server: (&str, u16)) -> ClientId {
    if master.contains('.') && master.parse::<IpAddr>().is_err() {
        return ClientId::Domain(master.to_owned());
    }
    // This sends no packet.
    let source = |server: SocketAddr| {
        let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        socket.connect(server).and_then(|()| socket.local_addr()).ok()
    };
    match tokio::net::lookup_host(server).await.into_iter().flatten().find_map(source) {
        Some(SocketAddr::V4(own)) => ClientId::Ipv4(*own.ip()),
        Some(SocketAddr::V6(own)) => ClientId::Ipv6(*own.ip()),
        // The connection fails too, and reports the reason.
        None => ClientId::default(),
    }
}

/// Reads the certificate authorities of the machine.
async fn tls_parameters(host: String) -> Result<TlsParameters, Failure> {
    let parameters = tokio::task::spawn_blocking(move || TlsParameters::new(host)).await;
    parameters.map_err(|error| Failure::temporary(error.to_string()))?.map_err(|error| Failure::temporary(error.to_string()))
}

fn failure(error: &smtp::Error, mask: &Mask) -> Failure {
    let cause = mask.line(&root_cause(error), RESPONSE_BYTES_MAX);
    let Some(code) = error.status() else { return Failure::temporary(cause) };
    let kind = match u16::from(code) {
        // The class of addresses in RFC 3463.
        501 | 550..=559 if cause.starts_with("5.1.") => FailureKind::WrongAddress,
        501 | 550..=559 => FailureKind::Rejected,
        // The other permanent codes are about the login or the protocol, which an administrator can correct.
        _ => FailureKind::Temporary(Duration::ZERO),
    };
    Failure { message: format!("{code} {cause}"), kind }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn the_greeting_is_a_full_name_or_an_address() {
        for (master, expected) in [("n1.example.org", "n1.example.org"), ("n1", "[127.0.0.1]"), ("127.0.0.1", "[127.0.0.1]")] {
            assert_eq!(super::greeting(master, ("127.0.0.1", 25)).await.to_string(), expected);
        }
    }
}
