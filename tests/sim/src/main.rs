//! Runs seeds: `cargo simulate --seeds 10000`.

use clap::Parser;
use drover_sim::{Coverage, Mutant, Options, Plan, run, shrink};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates whole clusters under virtual time, with injected faults.
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// First seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Run only this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Run only the plan in this file.
    #[arg(long)]
    plan: Option<PathBuf>,
    /// Print a trace of the run.
    #[arg(long)]
    verbose: bool,
    /// Shrink the plan of a failing run, and print it.
    #[arg(long)]
    shrink: bool,
    /// Build in an error on purpose. An unknown name prints the list.
    #[arg(long)]
    mutant: Option<String>,
    /// Let the leader lose wake-ups at random.
    #[arg(long)]
    drop_wakeups: bool,
    /// Number of runs in parallel.
    #[arg(long, default_value_t = 2)]
    threads: u64,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mutant = match &arguments.mutant {
        None => None,
        Some(wanted) => match Mutant::ALL.iter().find(|(name, _)| name == wanted) {
            Some((_, mutant)) => Some(*mutant),
            None => {
                eprintln!("known mutants: {}", Mutant::ALL.map(|(name, _)| name).join(", "));
                return ExitCode::from(2);
            }
        },
    };
    let options = Options { mutant, drops_wakeups: arguments.drop_wakeups, ..Options::default() };
    // `run` reports a panic as a violated invariant.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(path) = &arguments.plan {
        let text = std::fs::read_to_string(path).expect("the plan can be read");
        return run_one(&serde_json::from_str(&text).expect("the file contains a plan"), &arguments, options);
    }
    match arguments.seed {
        Some(seed) => run_one(&Plan::from_seed(seed), &arguments, options),
        None => run_many(&arguments, options),
    }
}

fn run_one(plan: &Plan, arguments: &Arguments, options: Options) -> ExitCode {
    let report = run(plan, Options { trace: arguments.verbose && !arguments.shrink, ..options });
    report.trace.iter().for_each(|line| println!("{line}"));
    let Some(failure) = report.failure else {
        println!("seed {}: all invariants hold; hash {:016x}", plan.seed, report.hash);
        println!("{:#?}", report.coverage);
        return ExitCode::SUCCESS;
    };
    println!("seed {}: {} at {} ms: {}", plan.seed, failure.invariant, failure.at, failure.details);
    if arguments.shrink {
        let (small, failure) = shrink(plan, &failure, options);
        let report = run(&small, Options { trace: true, ..options });
        report.trace.iter().for_each(|line| println!("{line}"));
        println!(
            "shrunk to {} requests, {} faults and {} actions of frameworks: {}: {}",
            small.requests.len(),
            small.faults.len(),
            small.frameworks.len(),
            failure.invariant,
            failure.details
        );
        println!("{}", serde_json::to_string(&small).expect("a plan is plain data"));
        println!("to run it again, save the line above as FILE: cargo simulate --plan FILE --verbose");
    }
    ExitCode::FAILURE
}

fn run_many(arguments: &Arguments, options: Options) -> ExitCode {
    #[expect(clippy::disallowed_methods, reason = "the rate is measured in real time")]
    let started_at = std::time::Instant::now();
    let next = AtomicU64::new(arguments.from);
    let end = arguments.from + arguments.seeds;
    let failed = AtomicBool::new(false);
    let total = Mutex::new(Coverage::default());
    std::thread::scope(|scope| {
        for _ in 0..arguments.threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    let report = run(&Plan::from_seed(seed), options);
                    if let Some(failure) = report.failure {
                        failed.store(true, Ordering::Relaxed);
                        println!("seed {seed}: {} at {} ms: {}", failure.invariant, failure.at, failure.details);
                    }
                    total.lock().expect("no thread panics while adding").add(&report.coverage);
                }
            });
        }
    });
    let seconds = started_at.elapsed().as_secs_f64();
    println!("{:#?}", total.into_inner().expect("no thread panics while adding"));
    println!("{} seeds in {seconds:.1} s, {:.0} a second", arguments.seeds, arguments.seeds as f64 / seconds);
    if failed.load(Ordering::Relaxed) {
        println!("to shrink a failing run: cargo simulate --seed SEED --shrink");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
