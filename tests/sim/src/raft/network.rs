//! The calls of a simulated master's openraft to the others. The world delivers their messages, or loses them.

use super::host::{Host, Message, RaftSnapshot, Request, Response, SETTINGS, Snapshot, Types};
use super::runtime::{Instant, Runtime};
use super::storage::Machine;
use drover_consensus::must_be_quiet;
use openraft::AsyncRuntime;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, VoteRequest, VoteResponse};
use openraft::type_config::alias::VoteOf;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Handles another master's request.
pub(super) async fn serve(raft: &openraft::Raft<Types, Machine>, request: Request) -> Option<Response> {
    Some(match request {
        // drover's protocol has no hints for conflicts, and neither has this type.
        Request::Append(request) => {
            Response::Append(raft.append_entries(request).await.ok()?.map_err(|error| StreamAppendError::from(error).into()))
        }
        Request::Vote(request) => Response::Vote(raft.vote(request).await.ok()?),
        Request::PreVote(request) => Response::Vote(raft.pre_vote(request).await.ok()?),
        Request::Snapshot(vote, snapshot) => Response::Snapshot(raft.install_full_snapshot(vote, snapshot).await.ok()?.vote),
    })
}

impl RaftNetworkFactory<Types> for Host {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, (): &()) -> Connection {
        Connection { host: self.clone(), target: target as usize, heartbeats_since: None }
    }

    async fn new_heartbeat_client(&mut self, target: u64, (): &()) -> Connection {
        Connection { host: self.clone(), target: target as usize, heartbeats_since: Some(openraft::Instant::now()) }
    }
}

pub(super) struct Connection {
    host: Host,
    target: usize,
    heartbeats_since: Option<Instant>,
}

impl Connection {
    async fn call(&self, request: Request) -> Result<Response, RPCError<Types>> {
        let (sender, response) = oneshot::channel();
        let id = {
            let mut process = self.host.lock();
            if let Some((since, metrics)) = self.heartbeats_since.zip(process.metrics.as_ref())
                && must_be_quiet::<Types>(&metrics.borrow_watched(), since, SETTINGS.peer_timeout())
            {
                return Err(Unreachable::from_string("no majority").into());
            }
            process.last_call.1 += 1;
            let id = process.last_call;
            process.calls.insert(id, sender);
            process.outbox.push((self.target, Message::Request(id, request)));
            id
        };
        let response = Runtime::timeout(SETTINGS.election_timeout, response).await;
        self.host.lock().calls.remove(&id);
        response.ok().and_then(Result::ok).ok_or_else(|| Unreachable::from_string("no response").into())
    }

    async fn call_for_vote(&self, request: Request) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let Response::Vote(response) = self.call(request).await? else { unreachable!("it is for this call") };
        Ok(response)
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = Arc<Snapshot>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let Response::Append(result) = self.call(Request::Append(request)).await? else { unreachable!("it is for this call") };
        Ok(result)
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call_for_vote(Request::Vote(request)).await
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call_for_vote(Request::PreVote(request)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: RaftSnapshot,
        _cancel: impl Future<Output = ReplicationClosed>,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let response = self.call(Request::Snapshot(vote, snapshot)).await?;
        let Response::Snapshot(vote) = response else { unreachable!("it is for this call") };
        Ok(SnapshotResponse::new(vote))
    }
}
