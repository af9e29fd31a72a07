//! Generates the plan of a seed.

use super::{
    Checker, Crash, Fault, Ms, Place, Plan, Program, Request, frameworks, operators, policies, rollouts, spread, steps, volumes,
};
use crate::rng::Rng;

impl Plan {
    /// Generates the plan of a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x5eed_0fd2_04e2);
        let masters = rng.pick(&[1, 3, 3, 3, 3, 5]);
        let agents = rng.range(1, 4) as usize;
        let faults_end_at = rng.range(30, 150) * 1000;
        let mut requests: Vec<(Ms, Request)> = Vec::new();
        for app in 0..rng.range(1, 3) as u8 {
            requests.push((rng.range(3_000, 15_000), put_app(app, &mut rng)));
        }
        for job in 0..rng.range(0, 3) as u8 {
            requests.push((rng.range(3_000, 20_000), put_job(job, &mut rng)));
        }
        for _ in 0..rng.range(0, 12) {
            requests.push((rng.range(10_000, faults_end_at), random_request(&mut rng)));
        }
        // Runs without faults find errors that need none.
        let count = rng.pick(&[0, 3, 6, 12, 20]);
        // Some runs repeat a single kind of fault.
        let kinds: Vec<u64> = (0..rng.pick(&[1, 3, 6, 30])).map(|_| rng.range(0, FAULT_KINDS - 1)).collect();
        let mut faults: Vec<(Ms, Fault)> = Vec::new();
        for _ in 0..count {
            let at = rng.range(2_000, faults_end_at - 1_000);
            let kind = rng.pick(&kinds);
            faults.push((at, random_fault(kind, masters, agents, faults_end_at - at, &mut rng)));
        }
        // Each addition below has random numbers of its own, so that it does not change the rest of the plan.
        let mut rng = Rng::new(seed ^ 0x0dd5_eed5_0f2a_7e25);
        if rng.chance(250) {
            add_rolling_upgrade(masters, faults_end_at, &mut requests, &mut faults, &mut rng);
        }
        let mut rng = Rng::new(seed ^ 0x1ef7_04e2_0a11_ce55);
        requests.iter_mut().for_each(|(_, request)| leave_process(request, &mut rng));
        let mut rng = Rng::new(seed ^ 0xc04e_c4e2);
        requests.iter_mut().for_each(|(_, request)| add_health_check(request, faults_end_at, &mut rng));
        let mut rng = Rng::new(seed ^ 0x10_4e57_f00d);
        let faults_end_at = if agents > 1 && rng.chance(40) {
            isolate_during_long_run(agents, &mut requests, &mut faults, &mut rng).max(faults_end_at)
        } else {
            faults_end_at
        };
        add_rollbacks(&mut requests, &mut Rng::new(seed ^ 0x0bac_ba0c));
        add_writer(&mut requests, &mut Rng::new(seed ^ 0x0da7_a0f1_10de));
        operators::add_requests(agents, faults_end_at, &mut requests, &mut Rng::new(seed ^ 0x009e_4a70_25aa));
        volumes::add_requests(agents, faults_end_at, &mut requests, &mut Rng::new(seed ^ 0x0f01_0e55_da7a));
        policies::add_requests(faults_end_at, &mut requests, &mut Rng::new(seed ^ 0x0090_11c1_e536));
        spread::add_requests(faults_end_at, &mut requests, &mut Rng::new(seed ^ 0x0e7e_4190_de55));
        add_network(&mut requests, &mut Rng::new(seed ^ 0x00ad_d4e5_5e50));
        if Rng::new(seed ^ 0x00c0_ffee_4ee9).chance(100) {
            change_strategy(&mut requests);
        }
        if Rng::new(seed ^ 0x0004_e512_ed00).chance(200) {
            change_cpus(&mut requests, faults_end_at, &mut Rng::new(seed ^ 0x0004_e512_ed01));
        }
        rollouts::add_requests(faults_end_at, &mut requests, &mut faults, &mut Rng::new(seed ^ 0x00ca_4a41_e538));
        steps::add_to_apps(&mut requests, &mut Rng::new(seed ^ 0x0051_deca_4500));
        if Rng::new(seed ^ 0x0007_1f1e_45ed).chance(300) {
            requests.push((2_900, Request::PutNotifier));
        }
        let frameworks = frameworks::random_actions(faults_end_at, &mut Rng::new(seed ^ 0x0f4a_3e30_04c5));
        requests.sort_by_key(|(at, _)| *at);
        faults.sort_by_key(|(at, _)| *at);
        Self { seed, masters, agents, faults_end_at, requests, faults, frameworks }
    }
}

/// Upgrades the masters one after the other. One may be downgraded again. Clients raise the cluster version, perhaps too early.
fn add_rolling_upgrade(
    masters: usize,
    faults_end_at: Ms,
    requests: &mut Vec<(Ms, Request)>,
    faults: &mut Vec<(Ms, Fault)>,
    rng: &mut Rng,
) {
    let step = rng.range(500, faults_end_at / 8);
    let mut at = rng.range(2_000, faults_end_at / 3);
    for master in 0..masters {
        faults.push((at, Fault::Upgrade { master }));
        at = (at + step).min(faults_end_at - 1_000);
    }
    if rng.chance(300) {
        faults.push((rng.range(2_000, faults_end_at - 1_000), Fault::Downgrade { master: rng.below(masters) }));
    }
    for _ in 0..rng.range(1, 4) {
        requests.push((rng.range(2_000, faults_end_at), Request::RaiseVersion));
    }
}

/// Makes some of the programs that exit leave another process running.
fn leave_process(request: &mut Request, rng: &mut Rng) {
    if let Request::PutApp { program, .. } | Request::PutJob { program, .. } = request
        && let Program::Exits { after, status } = *program
        && rng.chance(250)
    {
        *program = Program::LeavesProcess { after, status, stubborn: rng.chance(500) };
    }
}

/// Rolls back some changes of apps, mostly while their deployment is in progress.
fn add_rollbacks(requests: &mut Vec<(Ms, Request)>, rng: &mut Rng) {
    let changes = requests.iter().filter_map(|(at, request)| match request {
        Request::PutApp { app, .. } | Request::Restart { app } => Some((*at, *app)),
        _ => None,
    });
    let changes: Vec<(Ms, u8)> = changes.collect();
    for (at, app) in changes {
        if rng.chance(150) {
            requests.push((at + rng.range(100, 12_000), Request::Rollback { app }));
        }
    }
}

/// Lets one app write a directory of its nodes, mostly with one instance or one on each node.
fn add_writer(requests: &mut [(Ms, Request)], rng: &mut Rng) {
    let (writer, is_single) = (rng.range(0, 3) as u8, rng.chance(500));
    for (_, request) in requests {
        match request {
            Request::PutApp { app, instances, unique, writes, .. } if *app == writer => {
                *writes = is_single || rng.chance(900);
                *unique |= !is_single && rng.chance(800);
                *instances = if is_single { 1 } else { *instances };
            }
            Request::Scale { app, instances } if *app == writer && is_single => *instances %= 2,
            _ => {}
        }
    }
}

/// Puts most definitions of some plans on the cluster network.
fn add_network(requests: &mut [(Ms, Request)], rng: &mut Rng) {
    let is_used = rng.chance(400);
    for (_, request) in requests {
        if let Request::PutApp { on_network, .. } | Request::PutJob { on_network, .. } = request {
            *on_network = is_used && rng.chance(800);
        }
    }
}

fn add_health_check(request: &mut Request, faults_end_at: Ms, rng: &mut Rng) {
    if let Request::PutApp { checker, .. } = request
        && rng.chance(300)
    {
        *checker = Some(match rng.range(0, 3) {
            0 => Checker::Passes,
            1 => Checker::Flapping,
            _ => Checker::FailsFrom(rng.range(0, faults_end_at)),
        });
    }
}

/// Isolates a node until its leases have expired, while a job has runs that take even longer. Returns when that is over.
fn isolate_during_long_run(
    agents: usize,
    requests: &mut Vec<(Ms, Request)>,
    faults: &mut Vec<(Ms, Fault)>,
    rng: &mut Rng,
) -> Ms {
    requests.push((
        rng.range(2_000, 8_000),
        Request::PutJob {
            job: 2,
            times: None,
            every_s: 5,
            parents: Vec::new(),
            program: Program::Exits { after: 200_000, status: 0 },
            retries: 2,
            epsilon_s: 60,
            concurrent: false,
            disabled: false,
            mounts: Vec::new(),
            on_network: false,
            policies: Box::default(),
        },
    ));
    let (at, span) = (rng.range(10_000, 20_000), rng.range(120_000, 160_000));
    faults.push((at, Fault::Isolate { place: Place::Agent(rng.below(agents)), span }));
    at + span + 1_000
}

/// Changes only the CPUs of the first app, which resizes the instances that fit.
fn change_cpus(requests: &mut Vec<(Ms, Request)>, faults_end_at: Ms, rng: &mut Rng) {
    let apps = requests.iter().filter(|(_, request)| matches!(request, Request::PutApp { .. }));
    let Some((at, mut request)) = apps.min_by_key(|(at, _)| *at).cloned() else { return };
    if let Request::PutApp { cpus_milli, force, .. } = &mut request {
        (*cpus_milli, *force) = (rng.range(1, 9) * 100, true);
    }
    requests.push((rng.range(at, faults_end_at), request));
}

/// Changes only the upgrade strategy of the first app, which keeps its instances.
fn change_strategy(requests: &mut Vec<(Ms, Request)>) {
    let apps = requests.iter().filter(|(_, request)| matches!(request, Request::PutApp { .. }));
    let Some((at, mut request)) = apps.min_by_key(|(at, _)| *at).cloned() else { return };
    if let Request::PutApp { max_over, force, .. } = &mut request {
        (*max_over, *force) = (if *max_over == 1000 { 500 } else { 1000 }, true);
    }
    requests.push((at + 8_000, request));
}

fn put_app(app: u8, rng: &mut Rng) -> Request {
    Request::PutApp {
        app,
        instances: rng.range(0, 4) as u32,
        program: Program::random(rng),
        cpus_milli: rng.range(1, 5) * 100,
        min_health: rng.pick(&[0, 500, 1000]),
        max_over: rng.pick(&[0, 500, 1000]),
        unreachable: rng.chance(300).then(|| {
            let inactive = rng.range(0, 60_000);
            (inactive, inactive + rng.range(0, 60_000))
        }),
        unique: rng.chance(150),
        force: rng.chance(600),
        checker: None,
        writes: false,
        mounts: Vec::new(),
        on_network: false,
        every_node: false,
        release: None,
        steps: Vec::new(),
    }
}

fn put_job(job: u8, rng: &mut Rng) -> Request {
    let program = match rng.range(0, 9) {
        0..=6 => Program::Exits { after: rng.range(10, 15_000), status: 0 },
        7 | 8 => Program::Exits { after: rng.range(10, 5_000), status: 1 },
        _ => rng.pick(&[Program::Missing, Program::Rejected]),
    };
    Request::PutJob {
        job,
        times: rng.chance(500).then(|| rng.range(1, 4) as u32),
        every_s: rng.range(3, 40),
        parents: if job > 0 && rng.chance(300) { vec![rng.below(usize::from(job)) as u8] } else { Vec::new() },
        program,
        retries: rng.range(0, 2) as u32,
        epsilon_s: rng.pick(&[0, 10, 60]),
        concurrent: rng.chance(300),
        disabled: rng.chance(100),
        mounts: Vec::new(),
        on_network: false,
        policies: Box::default(),
    }
}

fn random_request(rng: &mut Rng) -> Request {
    let (app, job) = (rng.range(0, 2) as u8, rng.range(0, 2) as u8);
    match rng.range(0, 11) {
        0 | 1 => put_app(app, rng),
        2 | 3 => Request::Scale { app, instances: rng.range(0, 5) as u32 },
        4 => Request::Restart { app },
        5 => Request::DeleteApp { app },
        6 => Request::KillTask { app, nth: rng.below(4) },
        7 => put_job(job, rng),
        8 | 9 => Request::Trigger { job },
        10 => Request::DeleteJob { job },
        _ => Request::Read,
    }
}

/// Number of cases in [`random_fault`].
const FAULT_KINDS: u64 = 23;

fn random_fault(kind: u64, masters: usize, agents: usize, remaining: Ms, rng: &mut Rng) -> Fault {
    let agent = rng.below(agents);
    let master = rng.below(masters);
    let nth = rng.below(8);
    let place = |rng: &mut Rng| match rng.chance(500) {
        true => Place::Master(rng.below(masters)),
        false => Place::Agent(rng.below(agents)),
    };
    let short = rng.range(100, 20_000).min(remaining);
    let long = rng.range(100, 70_000).min(remaining);
    let span = if rng.chance(800) { short } else { long };
    let crash = match rng.range(0, 5) {
        0..=1 => Crash::Now,
        2 => Crash::BeforeWrite,
        3 => Crash::TornWrite(rng.range(0, 1000)),
        _ => Crash::AfterWrite(rng.below(4)),
    };
    match kind {
        0 => Fault::BadNetwork {
            loss: rng.range(0, 300),
            duplication: rng.range(0, 300),
            delay: rng.range(0, 2_000),
            span: long,
        },
        1 => {
            let (from, to) = (place(rng), place(rng));
            Fault::Cut { from, to, span }
        }
        2 => Fault::Isolate { place: place(rng), span },
        3 => Fault::Partition { masters: rng.below(masters) + 1, agents: rng.below(agents + 1), span },
        4 => Fault::Disconnect { agent },
        5 => Fault::Kill { place: Place::Master(master), crash: Crash::Now, down: span },
        6 => Fault::Kill { place: Place::Agent(agent), crash, down: rng.range(50, 5_000).min(remaining) },
        7 => Fault::StopAgent { agent, is_shutdown: rng.chance(500), down: span },
        8 => Fault::PowerCut { place: Place::Master(master), crash: Crash::Now, down: span },
        9 | 10 => Fault::PowerCut { place: Place::Agent(agent), crash, down: span },
        11 => Fault::Pause { place: place(rng), span },
        12 => Fault::DiskFails { place: place(rng), span },
        13 => Fault::DiskSlow { master, sync: rng.range(10, 800), span },
        14 => {
            let by = rng.range(1, 7_200_000) as i64;
            Fault::ClockStep { place: place(rng), by: if rng.chance(500) { by } else { -by } }
        }
        15 => Fault::Reload { agent, span: short },
        16 => Fault::BusLost { agent, span: short },
        17 => Fault::SignalsLost { agent, span },
        18 => Fault::JournalUnavailable { agent, span },
        19 => match rng.range(0, 3) {
            0 => Fault::StopUnit { agent, nth },
            1 => Fault::KillUnit { agent, nth },
            2 => Fault::RestartUnit { agent, nth },
            _ => Fault::FreezeUnit { agent, nth, span },
        },
        20 => Fault::Blackout { down: short },
        21 => Fault::Deposed { span: rng.range(10_000, 25_000).min(remaining) },
        _ => Fault::Upgrade { master },
    }
}
