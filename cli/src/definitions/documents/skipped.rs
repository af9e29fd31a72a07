//! Entries of directories that are not read. With an owner, what is missing in the files is removed. But an app or job is not missing if a
//! skipped file may define it.

use crate::client::own_code;
use crate::exit::{Exit, Failure};
use drover_api::drover::{ChangeKind, Plan};
use drover_api::encoding;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

/// Most files and directories that are searched below one skipped entry.
const ENTRIES_MAX: usize = 10_000;

/// How much of a file is searched, in bytes: the largest request that masters can accept.
const BYTES_MAX: u64 = 32 << 20;

/// A file or directory that was not read.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Skipped {
    pub(super) path: PathBuf,
    pub(super) why: &'static str,
    protects: Protects,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Protects {
    Nothing,
    WhatItNames,
    Everything,
}

impl Skipped {
    /// An entry of a directory in which the files `read` are read. An editor's or a package manager's copy of one of them, such as
    /// `web.toml~`, protects nothing: it has what was removed from the original.
    pub(super) fn beside(path: &Path, why: &'static str, read: &[&PathBuf]) -> Self {
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let own = name(path);
        let is_copy = !path.is_dir()
            && read.iter().any(|read| *read != path && own.trim_start_matches(['.', '#', '_']).starts_with(&name(read)));
        Self { path: path.to_owned(), why, protects: if is_copy { Protects::Nothing } else { Protects::WhatItNames } }
    }

    /// A file that may have lost its content.
    pub(super) fn lost(path: &Path, why: &'static str) -> Self {
        Self { path: path.to_owned(), why, protects: Protects::Everything }
    }
}

/// The apps and jobs that skipped files may define.
#[derive(Debug, Default)]
pub(crate) struct Protected {
    /// The file of each name, which has no leading slash.
    names: BTreeMap<String, PathBuf>,
    /// An entry with unknown content, and the reason.
    unknown: Option<String>,
}

impl Protected {
    pub(super) fn by(skipped: &[Skipped]) -> Self {
        let mut protected = Self::default();
        for Skipped { path, why, protects } in skipped {
            let searched = match protects {
                Protects::Nothing => Ok(()),
                Protects::WhatItNames => protected.search(path).map_err(|error| error.to_string()),
                Protects::Everything => Err((*why).to_owned()),
            };
            if let Err(why) = searched {
                protected.unknown = Some(format!("{} ({why})", path.display()));
            }
        }
        protected
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.unknown.is_none()
    }

    /// Fails if the plan removes a protected app or job.
    pub(crate) fn check(&self, plan: &Plan) -> Result<(), Failure> {
        let removed = plan.changes.iter().filter(|change| change.change == ChangeKind::Remove).map(|change| &change.name);
        let because = |name: &String| match self.names.get(name.trim_matches('/')) {
            Some(file) => Some(format!("{name} is in {}", file.display())),
            None => Some(format!("{name} may belong to {}", self.unknown.as_ref()?)),
        };
        let because: Vec<String> = removed.filter_map(because).collect();
        if because.is_empty() {
            return Ok(());
        }
        let failure = Failure::new(Exit::Usage, "apps or jobs of skipped files would be removed; nothing was changed")
            .remedy("to keep them, rename the file or add -R; to remove them, move the file out of the directory")
            .code(own_code::BAD_FILE);
        Err(Failure { because, ..failure })
    }

    fn search(&mut self, path: &Path) -> io::Result<()> {
        let mut pending = vec![path.to_owned()];
        for _ in 0..ENTRIES_MAX {
            let Some(path) = pending.pop() else { return Ok(()) };
            match path.metadata() {
                // Emacs' lock is a link to nothing.
                Err(error) if error.kind() == ErrorKind::NotFound && is_hidden(&path) => {}
                Err(error) => return Err(error),
                Ok(kind) if kind.is_dir() => {
                    pending.extend(entries_of(&path)?.into_iter().filter(|entry| !entry.ends_with(".git")))
                }
                // A README may show an old definition.
                Ok(kind) if !kind.is_file() || path.extension().is_some_and(|extension| extension == "md") => {}
                Ok(_) => self.search_file(&path)?,
            }
        }
        Err(io::Error::other(format!("it contains more than {ENTRIES_MAX} files")))
    }

    /// Finds the words after `id` and `name`. This works in every format, also in templates and in files with errors.
    fn search_file(&mut self, path: &Path) -> io::Result<()> {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
        let text = encoding::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes)).replace("\\/", "/");
        // In YAML, an anchor can stand between a key and its value.
        let is_word = |word: &&str| !word.is_empty() && !word.starts_with('&');
        let words = || text.split(|c: char| !c.is_alphanumeric() && !"/._-&".contains(c)).filter(is_word);
        if super::variables::is_mentioned(&text) && words().any(|word| word == "vars") {
            return Err(io::Error::other(format!("{} has variables", path.display())));
        }
        for (_, name) in
            words().zip(words().skip(1)).filter(|(key, _)| ["id", "name"].iter().any(|own| key.eq_ignore_ascii_case(own)))
        {
            self.names.entry(name.trim_matches('/').to_owned()).or_insert_with(|| path.to_owned());
        }
        Ok(())
    }
}

/// The entries of a directory, sorted.
pub(super) fn entries_of(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries = std::fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    entries.sort();
    Ok(entries)
}

pub(super) fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}
