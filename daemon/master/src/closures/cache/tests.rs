use super::*;
use drover_api::closures::line_of;

const GRACE: Duration = Duration::from_secs(60);

fn path(name: char) -> String {
    format!("/nix/store/{}-{name}", name.to_string().repeat(32))
}

fn paths(names: &str) -> Vec<String> {
    names.chars().map(path).collect()
}

/// A path whose archive is its name, ten times.
fn info(name: char, references: &str) -> PathInfo {
    let nar_hash = nar_hash(ring::digest::digest(&SHA256, &[name as u8; 10]).as_ref());
    PathInfo { path: path(name), nar_hash, nar_size: 10, references: paths(references), ..PathInfo::default() }
}

fn stream(infos: &[PathInfo]) -> Vec<u8> {
    infos.iter().flat_map(|info| [line_of(info), vec![info.path.as_bytes()[11]; 10]].concat()).collect()
}

fn open(directory: &Path, size: u64) -> Cache {
    Cache::new(directory.join("closures"), ClosureLimits { size, keep_free: 0, grace: GRACE })
}

fn receive(cache: &Cache, stream: &[u8]) -> Result<(), String> {
    cache.receive(stream.chunks(7).map(Bytes::copy_from_slice)).map_err(|error| error.to_string())
}

fn names(cache: &Cache) -> String {
    cache.with(|index| index.paths(|_| true)).unwrap().iter().map(|path| &path[44..]).sorted().collect()
}

#[test]
fn paths_survive_a_restart_and_drafts_do_not() {
    let directory = tempfile::tempdir().unwrap();
    let signed = PathInfo { signatures: vec!["key:AA==".into()], ca: Some("text:sha256:x".into()), ..info('b', "ab") };
    let infos = [info('a', ""), signed];
    receive(&open(directory.path(), 100), &stream(&infos)).unwrap();
    let draft = directory.path().join("closures/x.draft");
    fs::write(&draft, "x").unwrap();
    let cache = open(directory.path(), 100);
    assert_eq!(cache.closure(&paths("b")).unwrap().infos, infos);
    assert_eq!((cache.totals().unwrap(), cache.size_of(&path('b')).unwrap(), draft.exists()), ((2, 20), Some(20), false));
}

#[test]
fn an_invalid_archive_is_rejected_and_those_before_it_are_kept() {
    let whole = stream(&[info('a', ""), info('b', "a")]);
    for (stream, size, reason) in [
        (whole[..whole.len() - 1].to_vec(), 100, "-b is truncated"),
        (whole[..whole.len() - 20].to_vec(), 100, "line is truncated"),
        ([&whole[..whole.len() - 1], b"x"].concat(), 100, "-b has the hash"),
        (stream(&[info('a', ""), info('b', "c")]), 100, "-c, which must be uploaded first"),
        (whole.clone(), 19, "[master.closures] size"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let cache = open(directory.path(), size);
        let error = receive(&cache, &stream).unwrap_err();
        assert!(error.contains(reason), "{error}");
        assert_eq!((names(&cache).as_str(), cache.directory.read_dir().unwrap().count()), ("a", 3), "{reason}");
    }
}

#[test]
fn a_corrupt_path_and_one_with_a_new_signature_are_lacking() {
    let directory = tempfile::tempdir().unwrap();
    let cache = open(directory.path(), 100);
    let mut infos = vec![info('a', ""), info('b', ""), info('c', ""), info('d', "")];
    receive(&cache, &stream(&infos)).unwrap();
    fs::write(cache.file(&path('a'), "nar"), "short").unwrap();
    fs::write(cache.file(&path('b'), "nar"), "other text").unwrap();
    assert_eq!(cache.read(&mut cache.open(&path('b')).unwrap()).unwrap(), (Bytes::from("other text"), true));
    infos[2].signatures.push("key:AA==".into());
    assert_eq!(cache.lacking(infos.clone()).unwrap(), infos[..3]);
}

#[test]
fn unnamed_paths_are_deleted_after_the_grace_period() {
    let directory = tempfile::tempdir().unwrap();
    let cache = open(directory.path(), 100);
    receive(&cache, &stream(&[info('a', ""), info('b', "a"), info('c', ""), info('d', "a"), info('f', "")])).unwrap();
    let (named, start) = (Named { current: paths("bg"), versions: vec![paths("ch")] }, Instant::now());
    assert_eq!(cache.collect(&named, start).unwrap(), [path('g')].into());
    assert_eq!(names(&cache), "abcdf");
    cache.lacking(vec![info('f', "")]).unwrap();
    cache.collect(&named, start + GRACE).unwrap();
    assert_eq!(names(&cache), "abcf", "an offer starts the period again");
}

#[test]
fn the_oldest_versions_give_way_to_new_paths() {
    for (needed, fits, left) in [(10, true, "abcd"), (20, true, "abc"), (30, true, "ab"), (40, true, "a"), (41, false, "abcd")]
    {
        let directory = tempfile::tempdir().unwrap();
        receive(&open(directory.path(), 50), &stream(&['a', 'b', 'c', 'd'].map(|name| info(name, "")))).unwrap();
        let cache = open(directory.path(), 50);
        let result = cache.make_space(needed, || Named { current: paths("a"), versions: vec![paths("b"), paths("c")] });
        assert_eq!((result.is_ok(), names(&cache).as_str()), (fits, left), "{needed}");
    }
}

#[test]
fn a_part_of_the_disk_stays_free() {
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache::new(directory.path().to_owned(), ClosureLimits { size: 100, keep_free: 1 << 60, grace: GRACE });
    assert!(cache.make_space(1, Named::default).unwrap_err().to_string().contains("keep_free"));
}

#[test]
fn on_a_full_disk_only_current_closures_stay() {
    let directory = tempfile::tempdir().unwrap();
    receive(&open(directory.path(), 100), &stream(&[info('a', ""), info('b', "a"), info('c', "a")])).unwrap();
    let named = Named { current: paths("b"), versions: vec![paths("c")] };
    for (keep_free, expect) in [(0, "abc"), (1 << 60, "ab")] {
        let cache = Cache::new(directory.path().join("closures"), ClosureLimits { size: 100, keep_free, grace: GRACE });
        cache.shrink(&named).unwrap();
        assert_eq!(names(&cache), expect);
    }
}
