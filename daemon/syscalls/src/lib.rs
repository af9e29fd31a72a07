//! System calls without a safe function in nix or rustix as drover builds them: id-mapped mounts, project quotas, extents, features of XFS, leases,
//! capabilities, real-time signals, and the session of a child. This is the only unsafe code in drover's programs, so it contains nothing but the calls.

#![expect(unsafe_code, reason = "no library has safe functions for these calls")]

use nix::libc::{self, c_long, c_uint};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

// linux/mount.h
const OPEN_TREE_CLONE: c_uint = 1;
const MOVE_MOUNT_F_EMPTY_PATH: c_uint = 0x4;
const MOVE_MOUNT_T_EMPTY_PATH: c_uint = 0x40;
const MOUNT_ATTR_RDONLY: u64 = 0x1;
const MOUNT_ATTR_NOSUID: u64 = 0x2;
const MOUNT_ATTR_NODEV: u64 = 0x4;
const MOUNT_ATTR_IDMAP: u64 = 0x10_0000;

// linux/capability.h
const CAPABILITY_VERSION_3: u32 = 0x2008_0522;

// asm-generic/fcntl.h
const F_SETSIG: libc::c_int = 10;

// linux/fs.h
const FS_XFLAG_PROJINHERIT: u32 = 0x200;

// linux/fiemap.h
const FIEMAP_FLAG_SYNC: u32 = 0x1;
const FIEMAP_EXTENT_LAST: u32 = 0x1;
const FIEMAP_EXTENT_SHARED: u32 = 0x2000;

/// Most extents that one call lists.
const EXTENTS_MAX: usize = 256;

// linux/quota.h, with the type PRJQUOTA. The call has this number on all architectures for which drover is built.
const SYS_QUOTACTL_FD: c_long = 443;
const GET_PROJECT_QUOTA: c_uint = (0x80_0007 << 8) | 2;
const SET_PROJECT_QUOTA: c_uint = (0x80_0008 << 8) | 2;
const QIF_BLIMITS: u32 = 1;
const QUOTA_BLOCK_BYTES: u64 = 1024;

// xfs/xfs_fs.h
const XFS_FSOP_GEOM_FLAGS_REFLINK: u32 = 1 << 20;

/// `struct xfs_fsop_geom`.
#[repr(C)]
#[derive(Default)]
struct XfsGeometry {
    sizes: [u64; 11],
    version: u32,
    flags: u32,
    rest: [u64; 20],
}

/// `struct fsxattr`.
#[repr(C)]
#[derive(Default)]
struct FileAttributes {
    flags: u32,
    extents: [u32; 2],
    project: u32,
    rest: [u32; 3],
}

/// `struct if_dqblk`.
#[repr(C)]
#[derive(Default)]
struct Quota {
    blocks_hard: u64,
    blocks_soft: u64,
    bytes: u64,
    inode_limits: [u64; 2],
    inodes: u64,
    grace_times: [u64; 2],
    valid: u32,
    padding: u32,
}

/// `struct fiemap`.
#[repr(C)]
struct ExtentList {
    start: u64,
    length: u64,
    flags: u32,
    listed: u32,
    capacity: u32,
    reserved: u32,
    extents: [ListedExtent; EXTENTS_MAX],
}

/// `struct fiemap_extent`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct ListedExtent {
    logical: u64,
    physical: u64,
    length: u64,
    reserved: [u64; 2],
    flags: u32,
    padding: [u32; 3],
}

/// A part of a file that is contiguous on its disk. All numbers are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    /// Where it starts in the file.
    pub offset: u64,
    /// Where it starts on the disk.
    pub address: u64,
    /// Its length.
    pub length: u64,
    /// Whether the disk has exactly its data at that address: it is not delayed, unwritten, inline, compressed or otherwise special.
    pub is_plain: bool,
    /// Whether another file has it too.
    pub is_shared: bool,
}

impl Extent {
    /// Where it ends in the file.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.length)
    }
}

/// The project of a file, to whose quota it counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Project {
    /// Its number; 0 is that of all other files.
    pub id: u32,
    /// Whether new files in this directory get it.
    pub is_inherited: bool,
}

/// Mounts the directory `source` at `target`, without devices and set-uid programs. With the user namespace `ids`, a file whose owner
/// on the disk is an id inside that namespace appears to have the id outside it (mount_setattr(2)).
///
/// # Errors
/// Those of the calls. `EINVAL`: the file system cannot map ids. `ENOSYS`: the kernel is older than 5.12.
pub fn bind(source: &File, target: &File, is_read_only: bool, ids: Option<&File>) -> io::Result<()> {
    let (empty, at_empty) = (c"".as_ptr(), libc::AT_EMPTY_PATH as c_uint);
    let tree = copy_mount(source, false)?;
    let read_only = if is_read_only { MOUNT_ATTR_RDONLY } else { 0 };
    let (mapped, namespace) = ids.map_or((0, 0), |ids| (MOUNT_ATTR_IDMAP, ids.as_raw_fd() as u64));
    // `struct mount_attr`: what to set, what to clear, the propagation, the user namespace.
    let attributes: [u64; 4] = [MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | read_only | mapped, 0, 0, namespace];
    let (pointer, size) = (attributes.as_ptr(), size_of_val(&attributes));
    // SAFETY: The kernel reads a static string, and `size` bytes of `attributes`.
    result(unsafe { libc::syscall(libc::SYS_mount_setattr, tree.as_raw_fd(), empty, at_empty, pointer, size) })?;
    attach_mount(&tree, target)
}

/// Returns a copy of the mount at `source` that is in no namespace, with or without the mounts below it (open_tree(2)).
///
/// # Errors
/// Those of the call.
pub fn copy_mount(source: &File, is_recursive: bool) -> io::Result<OwnedFd> {
    let below = if is_recursive { libc::AT_RECURSIVE } else { 0 };
    let flags = OPEN_TREE_CLONE | (libc::O_CLOEXEC | libc::AT_EMPTY_PATH | below) as c_uint;
    // SAFETY: The only pointer is a static string.
    let tree = result(unsafe { libc::syscall(libc::SYS_open_tree, source.as_raw_fd(), c"".as_ptr(), flags) })?;
    // SAFETY: The call has returned a new descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(tree as RawFd) })
}

/// Mounts such a copy at `target` (move_mount(2)).
///
/// # Errors
/// Those of the call.
pub fn attach_mount(tree: &OwnedFd, target: &File) -> io::Result<()> {
    let (empty, flags) = (c"".as_ptr(), MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH);
    // SAFETY: The only pointers are static strings.
    result(unsafe { libc::syscall(libc::SYS_move_mount, tree.as_raw_fd(), empty, target.as_raw_fd(), empty, flags) }).map(drop)
}

/// Sends `SIGRTMIN` plus `number` to a process.
///
/// # Errors
/// Those of kill(2).
pub fn send_realtime_signal(pid: nix::unistd::Pid, number: u8) -> io::Result<()> {
    // SAFETY: The call has no pointers.
    result(unsafe { libc::kill(pid.as_raw(), libc::SIGRTMIN() + i32::from(number)) }.into()).map(drop)
}

/// The project of a regular file or a directory.
///
/// # Errors
/// Its file system has no projects.
pub fn project_of(file: &File) -> io::Result<Project> {
    let FileAttributes { flags, project, .. } = attributes_of(file)?;
    Ok(Project { id: project, is_inherited: flags & FS_XFLAG_PROJINHERIT != 0 })
}

/// Sets the project of a regular file or a directory.
///
/// # Errors
/// Its file system has no projects, or the file does not fit into the quota.
pub fn set_project(file: &File, project: Project) -> io::Result<()> {
    let old = attributes_of(file)?;
    let inherit = if project.is_inherited { FS_XFLAG_PROJINHERIT } else { 0 };
    let new = FileAttributes { flags: (old.flags & !FS_XFLAG_PROJINHERIT) | inherit, project: project.id, ..old };
    let request = libc::_IOW::<FileAttributes>(b'X'.into(), 32);
    // SAFETY: FS_IOC_FSSETXATTR reads one `struct fsxattr`.
    result(unsafe { libc::ioctl(file.as_raw_fd(), request, &raw const new) }.into()).map(drop)
}

/// The number of files that a project has on the file system of `file`.
///
/// # Errors
/// That file system has no project quotas, the kernel is older than 5.14, or this process lacks `CAP_SYS_ADMIN`.
pub fn files_of_project(file: &File, project: u32) -> io::Result<u64> {
    let mut quota = Quota::default();
    match control_quota(file, GET_PROJECT_QUOTA, project, &mut quota) {
        // XFS has no entry for an unused project.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        other => other.map(|()| quota.inodes),
    }
}

/// Limits the bytes of a project on the file system of `file`.
///
/// # Errors
/// As for [`files_of_project`].
pub fn limit_project(file: &File, project: u32, bytes: Option<u64>) -> io::Result<()> {
    let blocks_hard = bytes.map_or(0, |bytes| bytes.div_ceil(QUOTA_BLOCK_BYTES));
    control_quota(file, SET_PROJECT_QUOTA, project, &mut Quota { blocks_hard, valid: QIF_BLIMITS, ..Quota::default() })
}

/// Some of the first extents of a file that end after the offset `from`, in ascending order; none at its end. From 0, the call first
/// writes the file's dirty pages (Linux' `Documentation/filesystems/fiemap.rst`).
///
/// # Errors
/// The file system does not list extents, or cannot write the pages.
pub fn extents_of(file: &File, from: u64) -> io::Result<Vec<Extent>> {
    let mut list = ExtentList {
        start: from,
        length: u64::MAX - from,
        flags: if from == 0 { FIEMAP_FLAG_SYNC } else { 0 },
        listed: 0,
        capacity: EXTENTS_MAX as u32,
        reserved: 0,
        extents: [ListedExtent::default(); EXTENTS_MAX],
    };
    let request = libc::_IOWR::<[u64; 4]>(b'f'.into(), 11);
    // SAFETY: FS_IOC_FIEMAP reads and writes one `struct fiemap`, and writes at most `capacity` extents after it.
    result(unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut list) }.into())?;
    let extent = |listed: &ListedExtent| Extent {
        offset: listed.logical,
        address: listed.physical,
        length: listed.length,
        is_plain: listed.flags & !(FIEMAP_EXTENT_LAST | FIEMAP_EXTENT_SHARED) == 0,
        is_shared: listed.flags & FIEMAP_EXTENT_SHARED != 0,
    };
    Ok(list.extents.iter().take(list.listed as usize).map(extent).collect())
}

/// Lets `copy` share `length` bytes of `file` at the same offset, or without a length all up to its end (ioctl_ficlonerange(2)).
///
/// # Errors
/// The file system has no reflinks, or the range does not consist of whole blocks of the file.
pub fn clone_range(file: &File, copy: &File, offset: u64, length: Option<u64>) -> io::Result<()> {
    // `struct file_clone_range`: the source, the offset there, the length, the offset in the copy.
    let range: [u64; 4] = [file.as_raw_fd() as u64, offset, length.unwrap_or(0), offset];
    let request = libc::_IOW::<[u64; 4]>(0x94, 13);
    // SAFETY: FICLONERANGE reads one `struct file_clone_range`.
    result(unsafe { libc::ioctl(copy.as_raw_fd(), request, range.as_ptr()) }.into()).map(drop)
}

/// Whether the XFS with `file` was made with reflinks.
///
/// # Errors
/// The file system is another one.
pub fn xfs_has_reflinks(file: &File) -> io::Result<bool> {
    let mut geometry = XfsGeometry::default();
    let request = libc::_IOR::<XfsGeometry>(b'X'.into(), 126);
    // SAFETY: XFS_IOC_FSGEOMETRY writes one `struct xfs_fsop_geom`.
    result(unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut geometry) }.into())?;
    Ok(geometry.flags & XFS_FSOP_GEOM_FLAGS_REFLINK != 0)
}

/// Makes the child of a command the leader of a new session. With `has_terminal`, its standard input becomes the controlling terminal.
pub fn lead_session(command: &mut Command, has_terminal: bool) {
    let prepare = move || {
        nix::unistd::setsid()?;
        if has_terminal {
            // SAFETY: TIOCSCTTY takes a number.
            result(unsafe { libc::ioctl(libc::STDIN_FILENO, libc::TIOCSCTTY, 0) }.into())?;
        }
        Ok(())
    };
    // SAFETY: It only makes system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(prepare) };
}

/// Drops all capabilities of this thread except those in the mask. Threads that it starts afterwards have the same.
///
/// # Errors
/// It lacks one of them.
pub fn keep_capabilities(mask: u64) -> io::Result<()> {
    let mut header = [CAPABILITY_VERSION_3, 0];
    // The effective, the permitted and the inheritable set, for each half of the mask.
    let sets = [mask as u32, (mask >> 32) as u32].map(|half| [half, half, 0]);
    // SAFETY: The kernel reads and may write the two numbers of `header`, and reads the six of `sets`.
    result(unsafe { libc::syscall(libc::SYS_capset, header.as_mut_ptr(), sets.as_ptr()) }).map(drop)
}

/// Takes a write lease (fcntl(2)): until the file is closed, others that open it wait.
///
/// # Errors
/// `WouldBlock` if another descriptor has it open.
pub fn take_lease(file: &File) -> io::Result<()> {
    // Their waiting causes a signal. Unlike SIGIO, this one is ignored by default.
    for (command, value) in [(F_SETSIG, libc::SIGURG), (libc::F_SETLEASE, libc::F_WRLCK)] {
        // SAFETY: Both commands take a number.
        result(unsafe { libc::fcntl(file.as_raw_fd(), command, value) }.into())?;
    }
    Ok(())
}

fn attributes_of(file: &File) -> io::Result<FileAttributes> {
    let mut attributes = FileAttributes::default();
    let request = libc::_IOR::<FileAttributes>(b'X'.into(), 31);
    // SAFETY: FS_IOC_FSGETXATTR writes one `struct fsxattr`.
    result(unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut attributes) }.into())?;
    Ok(attributes)
}

fn control_quota(file: &File, command: c_uint, project: u32, quota: &mut Quota) -> io::Result<()> {
    // SAFETY: Both commands read or write one `struct if_dqblk`.
    result(unsafe { libc::syscall(SYS_QUOTACTL_FD, file.as_raw_fd(), command, project, std::ptr::from_mut(quota)) }).map(drop)
}

fn result(returned: c_long) -> io::Result<c_long> {
    if returned < 0 { Err(io::Error::last_os_error()) } else { Ok(returned) }
}

const _: () = assert!(size_of::<FileAttributes>() == 28 && size_of::<Quota>() == 72 && size_of::<XfsGeometry>() == 256);
const _: () = assert!(size_of::<ExtentList>() == 32 + 56 * EXTENTS_MAX);
