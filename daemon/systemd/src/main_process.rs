//! Notifications of a unit's main process that systemd must have handled before the process continues (sd_notify(3)).

use std::io::{self, Read};
use std::os::fd::AsRawFd;
use systemd::daemon::{STATE_MAINPID, STATE_READY, STATE_STATUS, pid_notify_with_fds};

/// Makes `pid` the main process of this unit, which is then active. It must be in the unit, and a child of the service manager.
///
/// # Errors
/// systemd cannot be notified.
pub fn hand_over(pid: u32) -> io::Result<()> {
    notify(&[(STATE_MAINPID, &pid.to_string()), (STATE_READY, "1")])
}

/// Sets the unit's `StatusText`. Control characters become spaces, so that the text cannot add an assignment.
///
/// # Errors
/// As [`hand_over`].
pub fn set_status(text: &str) -> io::Result<()> {
    // systemd ignores a message of more than 4096 bytes.
    let text: String = text.chars().take(1000).map(|c| if c.is_control() { ' ' } else { c }).collect();
    notify(&[(STATE_STATUS, &text)])
}

fn notify(message: &[(&str, &str)]) -> io::Result<()> {
    pid_notify_with_fds(0, message.iter(), &[])?;
    // systemd closes the descriptor when it has handled all earlier messages.
    let (mut closed, descriptor) = io::pipe()?;
    pid_notify_with_fds(0, [("BARRIER", "1")].iter(), &[descriptor.as_raw_fd()])?;
    drop(descriptor);
    closed.read_to_end(&mut Vec::new()).map(drop)
}
