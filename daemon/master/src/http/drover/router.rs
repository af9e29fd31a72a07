//! Routes of drover's own API.

use super::operations::{raise_version, remove_framework, remove_master, remove_node, run_job, start_run, stop_task};
use super::{
    agent_details, apply, drains, graph, images, join_tokens, logs, plan, principals, roles, runs, schedule, services, state,
    views, why, why_framework,
};
use crate::clock;
use crate::http::access::{Caller, session};
use crate::http::api::Api;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use crate::http::request::{prefers, query, segments};
use crate::http::response::json;
use bytes::Bytes;
use drover_core::ids::FrameworkId;
use drover_core::state::{ClusterState, Command};
use drover_core::time::Timestamp;
use drover_pki::client::Body;
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use serde::Serialize;
use std::sync::Arc;

/// Handles a request that [`rules`](crate::http::access::rules) allow.
pub(in crate::http) async fn handle(api: &Arc<Api>, caller: &Caller, head: &Parts, body: Bytes) -> Response<Body> {
    route(api, caller, head, body).await.unwrap_or_else(Response::from)
}

async fn route(api: &Arc<Api>, caller: &Caller, head: &Parts, body: Bytes) -> Result<Response<Body>, ProblemResponse> {
    let path = segments(head.uri.path());
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let parameters = query(head);
    match (&head.method, path.get(2..).unwrap_or_default()) {
        (&Method::GET, ["status"]) => ok(&run_blocking(api, views::status).await),
        (&Method::GET, ["apps"]) => ok(&run_blocking(api, move |api| views::apps(api, &parameters)).await?),
        (&Method::GET, ["apps", id @ ..]) => {
            let mut app = views::app(api, &format!("/{}", id.join("/")))?;
            images::add_progress_to_rollout(api, app.rollout.as_mut()).await;
            ok(&app)
        }
        (&Method::GET, ["nodes"]) => ok(&run_blocking(api, move |api| views::nodes(api, &parameters)).await?),
        (&Method::GET, ["tasks"]) => ok(&run_blocking(api, move |api| views::tasks(api, &parameters)).await?),
        (&Method::GET, ["tasks", id]) => ok(&agent_details::task_detail(api, caller, id).await?),
        (&Method::GET, ["usage"]) => ok(&agent_details::usage_history(api, &parameters).await?),
        (&Method::POST, ["tasks", id, "stop"]) => stop_task(api, caller, id).await,
        (&Method::POST, ["apply"]) => {
            let applied = apply::apply(api, caller, &Preconditions::from_headers(&head.headers), &body).await?;
            ok(&if prefers(&head.headers, "return=minimal") { apply::without_unchanged(applied) } else { applied })
        }
        (&Method::POST, ["plan"]) => ok(&plan::plan(api, caller, &body)?),
        (&Method::GET, ["jobs"]) => ok(&run_blocking(api, move |api| views::jobs(api, &parameters)).await?),
        (&Method::GET, ["jobs", name]) => ok(&views::job(api, name)?),
        (&Method::POST, ["jobs", name, "run"]) => run_job(api, caller, name, &body).await,
        (&Method::GET, ["schedule"]) => ok(&api.read(|state| schedule::upcoming(state, &parameters, clock::now()))?),
        (&Method::GET, ["runs"]) => {
            let timeline = runs::TimelineQuery::new(&parameters, clock::now())?;
            // Each batch of jobs is read from a new copy of the state.
            ok(&query_jobs(api, move |api| timeline.run(|read_batch| api.read(|state| read_batch(state)))).await)
        }
        (&Method::GET, ["graph"]) => {
            let graph = move |api: &Api| graph::find(&api.consensus.copy().1, &parameters, clock::now());
            ok(&query_jobs(api, move |api| graph(api).map(graph::Graph::lay_out)).await?)
        }
        (&Method::GET, ["frameworks"]) => ok(&run_blocking(api, views::frameworks).await),
        (&Method::POST, ["frameworks", id, "remove"]) => remove_framework(api, caller, id).await,
        (&Method::GET, ["offers"]) => ok(&run_blocking(api, views::offers).await),
        (&Method::GET, ["roles"]) => ok(&run_blocking(api, views::roles).await),
        (&Method::POST, ["roles"]) => {
            roles::change(api, caller, &body).await?;
            ok(&run_blocking(api, views::roles).await)
        }
        (&Method::GET, ["services"]) => services::services(api, &parameters),
        (&Method::GET, ["edges"]) => ok(&services::edges(api)),
        (&Method::GET, ["discovery", "prometheus"]) => services::prometheus(api, &parameters),
        (&Method::GET, ["masters"]) => ok(&views::masters(api)),
        (&Method::GET, ["state"]) => ok(&state::digest(api).await),
        (&Method::GET, ["snapshot"]) => state::snapshot(api).await,
        (&Method::POST, ["nodes", id, "remove"]) => remove_node(api, caller, id, &body).await,
        (&Method::POST, ["nodes", id, action @ ("cordon" | "drain" | "resume")]) => {
            drains::change(api, caller, id, action, &body).await
        }
        (&Method::GET, ["nodes", id, "drain"]) => {
            let id = (*id).to_owned();
            let preview = move |api: &Api| api.read(|state| drains::preview(state, &id, &parameters, clock::now()));
            ok(&run_blocking(api, preview).await?)
        }
        (&Method::GET, ["nodes", id, "images"]) => ok(&images::list(api, id).await?),
        (&Method::POST, ["nodes", id, "images", "pull"]) => {
            Ok(json(StatusCode::ACCEPTED, &images::pull(api, id, &body).await?))
        }
        (&Method::POST, ["nodes", id, "images", "prune"]) => Ok(json(StatusCode::ACCEPTED, &images::prune(api, id).await?)),
        (&Method::GET, ["nodes", node, "images", "operations", id]) => ok(&images::operation(api, node, id).await?),
        (&Method::POST, ["masters", name, "remove"]) => remove_master(api, caller, name).await,
        (&Method::POST, ["version", "raise"]) => raise_version(api, caller, &body).await,
        (&Method::GET, ["why", "apps", id @ ..]) => ok(&why::app(api, &format!("/{}", id.join("/"))).await?),
        (&Method::GET, ["why", "jobs", name]) => ok(&why::job(api, name).await?),
        (&Method::GET, ["why", "tasks", id]) => ok(&why::task(api, id).await?),
        (&Method::GET, ["why", "frameworks", id]) => {
            let id = FrameworkId::new(*id);
            ok(&run_blocking(api, move |api| why_framework::explain(api, &id)).await?)
        }
        (&Method::GET, ["tokens"]) => ok(&api.read(join_tokens::list)),
        (&Method::POST, ["tokens"]) => join_tokens::create(api, caller, &body).await,
        (&Method::DELETE, ["tokens", id]) => join_tokens::revoke(api, caller, id).await,
        (&Method::GET | &Method::POST, ["logs"]) => logs::stream(api, &parameters, &body),
        (&Method::GET, ["whoami"]) => ok(&caller.who_am_i()),
        (&Method::POST, ["session", "links"]) => {
            Ok(json(StatusCode::CREATED, &session::create_link(api, caller, parse(&body)?)?))
        }
        (&Method::POST, ["session", "links", "redeem"]) => ok(&session::redeem_link(api, &parse(&body)?)?),
        (&Method::GET, ["access"]) => ok(&api.read(principals::list)),
        (&Method::POST, ["access"]) => principals::create(api, caller, &body).await,
        (&Method::DELETE, ["access", name]) => principals::revoke(api, caller, name).await,
        _ => Err(ProblemResponse::not_found(format!("route {} {}", head.method, head.uri.path()))),
    }
}

fn ok(body: &impl Serialize) -> Result<Response<Body>, ProblemResponse> {
    Ok(json(StatusCode::OK, body))
}

/// Runs a query that looks at all jobs. These take long, so only one runs at a time.
async fn query_jobs<T: Send + 'static>(api: &Arc<Api>, query: impl FnOnce(&Api) -> T + Send + 'static) -> T {
    let guard = Arc::clone(&api.job_query_lock).lock_owned().await;
    let query = move |api: &Api| {
        let result = query(api);
        drop(guard);
        result
    };
    run_blocking(api, query).await
}

/// Runs a query that takes milliseconds in a large cluster on a blocking thread, so that other requests do not wait for it.
async fn run_blocking<T: Send + 'static>(api: &Arc<Api>, query: impl FnOnce(&Api) -> T + Send + 'static) -> T {
    let api = Arc::clone(api);
    tokio::task::spawn_blocking(move || query(&api)).await.expect("queries do not panic")
}

/// For the fuzzer: the result of a request on a given state, for routes that need no more than that. It is the error if the request
/// is rejected, otherwise the commands that it proposes. Those of `POST tokens` and `POST access` are left out: they contain the
/// hash of a random token.
pub(in crate::http) fn decide_on(
    state: &ClusterState,
    head: &Parts,
    body: &[u8],
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let path = segments(head.uri.path());
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let result = match (&head.method, path.as_slice()) {
        (&Method::POST, ["drover", "v1", "tokens"]) => join_tokens::read_request(body).map(|_| Vec::new()),
        (&Method::POST, ["drover", "v1", "access"]) => principals::read_request(body).map(|_| Vec::new()),
        (&Method::POST, ["drover", "v1", "jobs", name, "run"]) => {
            start_run(state, name, body, now).map(|command| vec![command])
        }
        (&Method::POST, ["drover", "v1", "apply"]) => apply::plan_on(state, body, now).map(|plan| plan.commands),
        (&Method::POST, ["drover", "v1", "plan"]) => {
            apply::plan_on(state, body, now).map(|plan| plan::describe(state, &plan)).map(|_| Vec::new())
        }
        (&Method::POST, ["drover", "v1", "roles"]) => roles::plan_on(state, body, now),
        (&Method::POST, ["drover", "v1", "nodes", id, action @ ("cordon" | "drain" | "resume")]) => {
            drains::plan(state, id, action, body, now).map(|command| vec![command])
        }
        (&Method::GET, ["drover", "v1", "nodes", id, "drain"]) => {
            drains::preview(state, id, &query(head), now).map(|_| Vec::new())
        }
        (&Method::POST, ["drover", "v1", "nodes", _, "images", "pull"]) => images::read_request(body).map(|_| Vec::new()),
        (&Method::GET, ["drover", "v1", "schedule"]) => schedule::upcoming(state, &query(head), now).map(|_| Vec::new()),
        (&Method::GET, ["drover", "v1", "runs"]) => {
            let timeline = runs::TimelineQuery::new(&query(head), now);
            timeline.map(|timeline| timeline.run(|read_batch| read_batch(state))).map(|_| Vec::new())
        }
        (&Method::GET, ["drover", "v1", "graph"]) => {
            graph::find(state, &query(head), now).map(graph::Graph::lay_out).map(|_| Vec::new())
        }
        (&Method::GET | &Method::POST, ["drover", "v1", "logs"]) => logs::parse(&query(head), body).map(|_| Vec::new()),
        _ => Err(ProblemResponse::not_found(head.uri.path())),
    };
    match result {
        Ok(commands) => (StatusCode::OK, Vec::new(), commands),
        Err(ProblemResponse { status, problem }) => {
            (status, serde_json::to_vec(&problem).expect("plain data encodes"), Vec::new())
        }
    }
}
