//! Runs the tasks of one master's openraft under virtual time. Each master has its own executor, so it can be paused or killed alone.
//!
//! Ready tasks run in the order in which they were spawned. The order in which Tokio's channels wake them differs between runs.

use crate::plan::{Ms, millis};
use futures_util::future::BoxFuture;
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioWatch};
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::sync::oneshot;

thread_local! {
    /// That of the executor which runs, or has run last.
    static CURRENT: RefCell<Shared> = RefCell::default();
}

/// What the tasks of an executor change.
#[derive(Default)]
struct State {
    now: Ms,
    seed: u64,
    /// Numbers tasks and timers.
    count: u64,
    spawned: Vec<(u64, BoxFuture<'static, ()>)>,
    ready: BTreeSet<u64>,
    timers: BTreeMap<(Ms, u64), Waker>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<State>>);

impl Shared {
    fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("nothing panics while it holds the lock")
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        let mut state = self.lock();
        state.count += 1;
        let id = state.count;
        state.spawned.push((id, task));
        state.ready.insert(id);
    }
}

struct TaskWaker(Shared, u64);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.0.lock().ready.insert(self.1);
    }
}

pub(super) struct Executor {
    shared: Shared,
    tasks: BTreeMap<u64, (BoxFuture<'static, ()>, Waker)>,
}

impl Executor {
    pub(super) fn new(seed: u64) -> Self {
        Self { shared: Shared(Arc::new(Mutex::new(State { seed, ..State::default() }))), tasks: BTreeMap::new() }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.shared.spawn(Box::pin(task));
    }

    /// Runs the tasks until all of them wait.
    pub(super) fn run(&mut self, now: Ms) {
        CURRENT.set(self.shared.clone());
        let due = {
            let mut state = self.shared.lock();
            state.now = now;
            let later = state.timers.split_off(&(now + 1, 0));
            std::mem::replace(&mut state.timers, later)
        };
        due.into_values().for_each(Waker::wake);
        loop {
            let mut state = self.shared.lock();
            for (id, task) in state.spawned.drain(..) {
                self.tasks.insert(id, (task, Arc::new(TaskWaker(self.shared.clone(), id)).into()));
            }
            let Some(id) = state.ready.pop_first() else { return };
            drop(state);
            if self
                .tasks
                .get_mut(&id)
                .is_some_and(|(task, waker)| task.as_mut().poll(&mut Context::from_waker(waker)).is_ready())
            {
                self.tasks.remove(&id);
            }
        }
    }

    pub(super) fn has_ready_tasks(&self) -> bool {
        !self.shared.lock().ready.is_empty()
    }

    pub(super) fn next_timer(&self) -> Option<Ms> {
        self.shared.lock().timers.first_key_value().map(|((at, _), _)| *at)
    }
}

impl Drop for Executor {
    /// Tasks refer to the state.
    fn drop(&mut self) {
        let spawned = std::mem::take(&mut self.shared.lock().spawned);
        drop(spawned);
    }
}

/// Virtual time in milliseconds. openraft also computes times before the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(i64);

impl Instant {
    pub(super) fn at(now: Ms) -> Self {
        Self(now.cast_signed())
    }
}

impl openraft::Instant for Instant {
    fn now() -> Self {
        Self::at(Shared::current().lock().now)
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add_unsigned(millis(duration)).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub_unsigned(millis(duration)).map(Self)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add_unsigned(millis(duration)))
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub_unsigned(millis(duration)))
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::from_millis((self.0 - earlier.0).max(0).cast_unsigned())
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

pub(crate) struct Sleep {
    shared: Shared,
    timer: (Ms, u64),
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.shared.lock();
        if state.now >= self.timer.0 {
            return Poll::Ready(());
        }
        state.timers.insert(self.timer, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.shared.lock().timers.remove(&self.timer);
    }
}

pub(crate) struct Timeout<F>(Pin<Box<F>>, Sleep);

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.0.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.1).poll(context).map(|()| Err("timed out")),
        }
    }
}

/// The current executor, as openraft sees it.
#[derive(Debug)]
pub(crate) struct Runtime;

impl AsyncRuntime for Runtime {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = Instant;
    type TimeoutError = &'static str;
    type Timeout<R, F: Future<Output = R> + OptionalSend> = Timeout<F>;
    type ThreadLocalRng = Xoshiro256PlusPlus;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<F>(future: F) -> oneshot::Receiver<F::Output>
    where
        F: Future + OptionalSend + 'static,
        F::Output: OptionalSend + 'static,
    {
        let (sender, output) = oneshot::channel();
        Shared::current().spawn(Box::pin(async move { drop(sender.send(future.await)) }));
        output
    }

    fn sleep(duration: Duration) -> Sleep {
        Self::sleep_until(<Instant as openraft::Instant>::now() + duration)
    }

    fn sleep_until(deadline: Instant) -> Sleep {
        let shared = Shared::current();
        let timer = {
            let mut state = shared.lock();
            state.count += 1;
            (deadline.0.max(0).cast_unsigned(), state.count)
        };
        Sleep { shared, timer }
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
        Timeout(Box::pin(future), Self::sleep(duration))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Instant, future: F) -> Timeout<F> {
        Timeout(Box::pin(future), Self::sleep_until(deadline))
    }

    /// A panic ends the run.
    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> Xoshiro256PlusPlus {
        let shared = Shared::current();
        let mut state = shared.lock();
        state.seed = state.seed.wrapping_add(1);
        Xoshiro256PlusPlus::seed_from_u64(state.seed)
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        unreachable!("only openraft's test suites block")
    }
}
