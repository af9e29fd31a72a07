//! Calls of the routes in [`drover_api::routes`], with the types that the table names.

use super::failures::{connection_lost, invalid_response};
use super::request::{EVENTS, FILE, JSON, LINES, RequestTemplate, encoded};
use super::{ByteStream, Client, EventStream, LineStream};
use crate::endpoint::RequestBody;
use crate::exit::{Exit, Failure};
use crate::stream::{Events, Lines};
use crate::warning;
use bytes::Bytes;
use drover_api::drover::Time;
use drover_api::json_value;
use drover_api::routes::{self, Call, Id, Target};
use http_body_util::BodyExt;
use hyper::HeaderMap;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

/// A complete response with a status below 400, whose body is a `T`.
#[derive(Debug)]
pub(crate) struct Reply<T> {
    /// The body; null when empty. `-o json` prints this, so that it includes members that this client does not know. The types of
    /// Marathon's apps only serialise, so they are read from here too.
    pub(crate) json: Value,
    headers: HeaderMap,
    path: String,
    body: PhantomData<T>,
}

impl<T> Reply<T> {
    /// The body as its type.
    pub(crate) fn decode(&self) -> Result<T, Failure>
    where
        T: DeserializeOwned,
    {
        json_value::read(&self.json).map_err(|error| invalid_response(&self.path, &error))
    }

    /// The items of a list in the body, as the master sent them.
    pub(crate) fn items(&self, member: &str) -> &[Value] {
        self.json[member].as_array().map_or(&[], Vec::as_slice)
    }

    /// The text of a header.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Warnings of the master.
    pub(crate) fn warnings(&self) -> Vec<String> {
        warning::read(&self.headers)
    }

    /// The master's clock, to the second.
    pub(crate) fn date(&self) -> Option<Time> {
        Some(Time(jiff::fmt::rfc2822::parse(self.header("date")?).ok()?.timestamp().as_microsecond()))
    }
}

impl Reply<Value> {
    /// The body of a route for which the table has no type.
    pub(crate) fn decode_as<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        json_value::read(&self.json).map_err(|error| invalid_response(&self.path, &error))
    }
}

/// A request and the reading of its response. Nothing is sent before it is polled.
type Exchange<'a> = Pin<Box<dyn Future<Output = Result<Reply<()>, Failure>> + 'a>>;

/// The future of a call. An `async fn` would be compiled again for each route.
#[must_use]
pub(crate) struct Pending<'a, T> {
    exchange: Exchange<'a>,
    finish: fn(Result<Reply<()>, Failure>) -> Result<T, Failure>,
}

impl<T> Future for Pending<'_, T> {
    type Output = Result<T, Failure>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let reply = ready!(self.exchange.as_mut().poll(context));
        Poll::Ready((self.finish)(reply))
    }
}

fn typed<T>(reply: Result<Reply<()>, Failure>) -> Result<Reply<T>, Failure> {
    let Reply { json, headers, path, .. } = reply?;
    Ok(Reply { json, headers, path, body: PhantomData })
}

impl Client {
    /// Calls a route that takes no body. An error status becomes a failure.
    pub(crate) fn call<C: Call<Request = ()>>(&self, target: Target<C>) -> Pending<'_, Reply<C::Response>> {
        Pending { exchange: self.exchange(C::ID, target.as_str(), None, None), finish: typed }
    }

    /// As [`Client::call`], and decodes the response.
    pub(crate) fn read<C>(&self, target: Target<C>) -> Pending<'_, C::Response>
    where
        C: Call<Request = (), Response: DeserializeOwned>,
    {
        Pending {
            exchange: self.exchange(C::ID, target.as_str(), None, None),
            finish: |reply| typed::<C::Response>(reply)?.decode(),
        }
    }

    /// As [`Client::call`], for something that may not exist.
    pub(crate) fn find<C: Call<Request = ()>>(&self, target: Target<C>) -> Pending<'_, Option<Reply<C::Response>>> {
        Pending {
            exchange: self.exchange(C::ID, target.as_str(), None, None),
            finish: |reply| match reply {
                Err(failure) if failure.exit == Exit::NotFound => Ok(None),
                reply => typed(reply).map(Some),
            },
        }
    }

    /// Calls a route with a body.
    pub(crate) fn send<C>(&self, target: Target<C>, body: &C::Request) -> Pending<'_, Reply<C::Response>>
    where
        C: Call<Request: Serialize>,
    {
        self.send_if(target, body, None)
    }

    /// As [`Client::send`], with `If-Match`. If the versions have changed, the failure's code is [`super::own_code::CHANGED`].
    pub(crate) fn send_if<'a, C: Call<Request: Serialize>>(
        &'a self,
        target: Target<C>,
        body: &C::Request,
        if_match: Option<&'a str>,
    ) -> Pending<'a, Reply<C::Response>> {
        Pending { exchange: self.exchange(C::ID, target.as_str(), encoded(body), if_match), finish: typed }
    }

    fn exchange<'a>(&'a self, route: Id, path: &str, body: Option<Bytes>, if_match: Option<&'a str>) -> Exchange<'a> {
        let path = path.to_owned();
        Box::pin(async move {
            let template = RequestTemplate { if_match, ..RequestTemplate::new(route, &path, JSON, body) };
            let (master, response) = self.send_to_any(&template).await?;
            let (head, body) = response.into_parts();
            let body = self.read_body(&master, body).await.map_err(|failure| template.lost(failure))?;
            // Some responses of the Chronos API are plain text with the content type of JSON.
            let text = || if body.is_empty() { Value::Null } else { String::from_utf8_lossy(&body).into() };
            let json = serde_json::from_slice(&body).unwrap_or_else(|_| text());
            Ok(Reply { json, headers: head.headers, path: path.clone(), body: PhantomData })
        })
    }

    /// Reads a file, without a limit of size or time.
    pub(crate) async fn download<C: Call<Request = ()>>(&self, target: Target<C>) -> Result<Bytes, Failure> {
        let ByteStream { master, body, .. } = self.open_file(target).await?;
        body.collect().await.map(|body| body.to_bytes()).map_err(|error| connection_lost(&master, &error))
    }

    /// Opens a file that may be too large for the memory.
    pub(crate) async fn open_file<C: Call<Request = ()>>(&self, target: Target<C>) -> Result<ByteStream, Failure> {
        let (master, response) = self.send_to_any(&RequestTemplate::new(C::ID, target.as_str(), FILE, None)).await?;
        let (head, body) = response.into_parts();
        Ok(ByteStream { master, headers: head.headers, body })
    }

    /// Sends a file that may be too large for the memory, without a limit of time. It can only be read once, so only the master that has
    /// responded last gets it.
    pub(crate) async fn upload<C: Call<Request = ()>>(
        &self,
        target: Target<C>,
        file: RequestBody,
    ) -> Result<Reply<C::Response>, Failure> {
        let master = &self.masters[self.preferred.load(Ordering::Relaxed)];
        let template = RequestTemplate { is_upload: true, ..RequestTemplate::new(C::ID, target.as_str(), JSON, None) };
        let (head, body) = self.send_to_one(master, &template, file).await.map_err(|error| error.failure)?.into_parts();
        let body = self.read_body(&master.endpoint.to_string(), body).await.map_err(|failure| template.lost(failure))?;
        let json = serde_json::from_slice(&body).map_err(|error| invalid_response(target.as_str(), &error))?;
        Ok(Reply { json, headers: head.headers, path: target.to_string(), body: PhantomData })
    }

    /// Opens a stream of lines.
    pub(crate) async fn open_lines<C>(&self, target: Target<C>, body: &C::Request) -> Result<LineStream, Failure>
    where
        C: Call<Request: Serialize>,
    {
        let (master, response) = self.send_to_any(&RequestTemplate::new(C::ID, target.as_str(), LINES, encoded(body))).await?;
        Ok(LineStream { master, body: response.into_body(), lines: Lines::ndjson() })
    }

    /// Opens a stream of the events after the one with the id `after`.
    pub(crate) async fn open_events(
        &self,
        target: Target<routes::Events>,
        after: Option<&str>,
    ) -> Result<EventStream, Failure> {
        let template =
            RequestTemplate { last_event_id: after, ..RequestTemplate::new(routes::Events::ID, target.as_str(), EVENTS, None) };
        let (master, response) = self.send_to_any(&template).await?;
        Ok(EventStream { master, body: response.into_body(), events: Events::default() })
    }
}
