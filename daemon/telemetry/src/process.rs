//! Metrics of the process, with the names that Prometheus' client libraries use.

use crate::instrument::{ComputedMetric, Samples};
use nix::unistd::{SysconfVar, sysconf};
use std::sync::OnceLock;
use std::time::{SystemTime, UNIX_EPOCH};

crate::instruments! {
    /// Metrics of the process and its build.
    PROCESS;
    BUILD: ComputedMetric<1> = ComputedMetric::gauge("drover_build_info", &["version"], "Always 1. Its label has the version of drover.");
    CPU: ComputedMetric = ComputedMetric::counter("process_cpu_seconds_total", &[], "CPU time that the process has used, in user mode and in the kernel, in seconds.");
    RESIDENT: ComputedMetric = ComputedMetric::gauge("process_resident_memory_bytes", &[], "Memory in use, in bytes.");
    VIRTUAL: ComputedMetric = ComputedMetric::gauge("process_virtual_memory_bytes", &[], "Address space in use, in bytes.");
    FDS: ComputedMetric = ComputedMetric::gauge("process_open_fds", &[], "Open file descriptors.");
    FDS_MAX: ComputedMetric = ComputedMetric::gauge("process_max_fds", &[], "File descriptors that may be open.");
    THREADS: ComputedMetric = ComputedMetric::gauge("process_threads", &[], "Threads.");
    STARTED: ComputedMetric = ComputedMetric::gauge("process_start_time_seconds", &[], "When the process began, in seconds since 1970.");
}

static STARTED_AT: OnceLock<f64> = OnceLock::new();

/// Records the start time of the process. Must be called first.
pub fn record_start() {
    STARTED_AT.get_or_init(now);
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64())
}

/// Reads the metrics of this process from the kernel. Leaves out those that are not available.
pub fn observe_process(samples: &mut Samples, version: &str) {
    samples.put(&BUILD, [version], 1.0);
    samples.put(&STARTED, [], *STARTED_AT.get_or_init(now));
    if let Some(stat) = std::fs::read_to_string("/proc/self/stat").ok().as_deref().and_then(Stat::parse) {
        samples.put(&CPU, [], stat.cpu_ticks as f64 / per(SysconfVar::CLK_TCK, 100.0));
        samples.put(&RESIDENT, [], stat.resident_pages as f64 * per(SysconfVar::PAGE_SIZE, 4096.0));
        samples.put(&VIRTUAL, [], stat.virtual_bytes as f64);
        samples.put(&THREADS, [], stat.threads as f64);
    }
    if let Ok(fds) = std::fs::read_dir("/proc/self/fd") {
        // One of them is the directory being read.
        samples.put(&FDS, [], fds.count().saturating_sub(1) as f64);
    }
    if let Some(max) = std::fs::read_to_string("/proc/self/limits").ok().as_deref().and_then(soft_fd_limit) {
        samples.put(&FDS_MAX, [], max);
    }
}

fn per(what: SysconfVar, default: f64) -> f64 {
    sysconf(what).ok().flatten().map_or(default, |value| value as f64)
}

/// Fields of /proc/self/stat (proc_pid_stat(5)).
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    cpu_ticks: u64,
    threads: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(text: &str) -> Option<Self> {
        // The program's name is in parentheses and can contain any characters. It is followed by field 3.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)? + field(15)?,
            threads: field(20)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

fn soft_fd_limit(limits: &str) -> Option<f64> {
    limits.lines().find_map(|line| line.strip_prefix("Max open files")?.split_whitespace().next()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_the_kernel_are_parsed() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194560 9 0 0 0 120 30 0 0 20 0 11 0 5 8192 42 184 1 1 0 0 0 0 0 0 0";
        let expected = Stat { cpu_ticks: 150, threads: 11, virtual_bytes: 8192, resident_pages: 42 };
        assert_eq!(Stat::parse(stat), Some(expected));
        assert_eq!(
            soft_fd_limit("Limit\nMax open files            1024                 524288               files"),
            Some(1024.0)
        );
        let mut samples = Samples::default();
        observe_process(&mut samples, "1.2.3");
        let value = |metric: &ComputedMetric| {
            samples.series(crate::Instrument::description(metric).name).map(|(_, value)| *value).next()
        };
        assert!(value(&RESIDENT).is_some_and(|bytes| bytes > 100_000.0));
        assert!(value(&FDS).is_some_and(|fds| fds >= 3.0) && value(&FDS_MAX) >= value(&FDS));
        assert!(value(&STARTED).is_some_and(|at| at > 1.6e9));
    }
}
