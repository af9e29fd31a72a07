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
use drover_api::routes::{self, Call, Target};
use http_body_util::BodyExt;
use hyper::HeaderMap;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::marker::PhantomData;
use std::sync::atomic::Ordering;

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

    /// The body of a route for which the table has no type that can be read.
    pub(crate) fn decode_as<Own: DeserializeOwned>(&self) -> Result<Own, Failure> {
        json_value::read(&self.json).map_err(|error| invalid_response(&self.path, &error))
    }
}

impl Client {
    /// Calls a route that takes no body. An error status becomes a failure.
    pub(crate) async fn call<C: Call<Request = ()>>(&self, target: Target<C>) -> Result<Reply<C::Response>, Failure> {
        self.send(target, &()).await
    }

    /// As [`Client::call`], and decodes the response.
    pub(crate) async fn read<C>(&self, target: Target<C>) -> Result<C::Response, Failure>
    where
        C: Call<Request = (), Response: DeserializeOwned>,
    {
        self.call(target).await?.decode()
    }

    /// As [`Client::call`], for something that may not exist.
    pub(crate) async fn find<C: Call<Request = ()>>(&self, target: Target<C>) -> Result<Option<Reply<C::Response>>, Failure> {
        match self.call(target).await {
            Err(failure) if failure.exit == Exit::NotFound => Ok(None),
            reply => reply.map(Some),
        }
    }

    /// Calls a route with a body.
    pub(crate) async fn send<C>(&self, target: Target<C>, body: &C::Request) -> Result<Reply<C::Response>, Failure>
    where
        C: Call<Request: Serialize>,
    {
        self.send_if(target, body, None).await
    }

    /// As [`Client::send`], with `If-Match`. If the versions have changed, the failure's code is [`super::own_code::CHANGED`].
    pub(crate) async fn send_if<C: Call<Request: Serialize>>(
        &self,
        target: Target<C>,
        body: &C::Request,
        if_match: Option<&str>,
    ) -> Result<Reply<C::Response>, Failure> {
        let template = RequestTemplate { if_match, ..RequestTemplate::new(C::ID, target.as_str(), JSON, encoded(body)) };
        let (master, response) = self.send_to_any(&template).await?;
        let (head, body) = response.into_parts();
        let body = self.read_body(&master, body).await.map_err(|failure| template.lost(failure))?;
        // Some responses of the Chronos API are plain text with the content type of JSON.
        let text = || if body.is_empty() { Value::Null } else { String::from_utf8_lossy(&body).into() };
        let json = serde_json::from_slice(&body).unwrap_or_else(|_| text());
        Ok(Reply { json, headers: head.headers, path: target.to_string(), body: PhantomData })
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
