//! The defaults of drover's own formats.

use super::{App, Mode, Value, json, out, read};

fn file(cpus: Option<f64>, delay: Option<u32>, grace: Option<u32>) -> Value {
    let check = json!({ "protocol": "MESOS_TCP", "delaySeconds": delay, "gracePeriodSeconds": grace });
    json!({ "id": "/a", "cmd": "x", "cpus": cpus, "healthChecks": [{ "protocol": "TCP" }, check] })
}

#[test]
fn only_an_app_without_marathons_defaults_gets_those_of_drover() {
    let (plain, impatient, explicit) = (file(None, None, None), file(None, None, Some(2)), file(Some(0.5), Some(3), Some(2)));
    let [old, sized] = [&plain, &explicit].map(|document| read(document, Mode::Full, None).unwrap());
    let values = |app: &App| (app.resources.cpus_milli, app.checks.health[1].delay.0, app.checks.health[1].grace.0);
    assert_eq!(values(&old), (1000, 15_000, 300_000));
    assert_eq!(read(&plain, Mode::Apply, Some(&old)).unwrap(), old);
    for (document, before, expect) in [
        (&plain, None, (100, 0, 300_000)),
        (&impatient, None, (100, 0, 15_000)),
        (&explicit, None, (500, 3000, 2000)),
        (&impatient, Some(&old), (1000, 15_000, 2000)),
        (&explicit, Some(&old), (500, 3000, 2000)),
        (&plain, Some(&sized), (100, 0, 300_000)),
    ] {
        let app = read(document, Mode::Apply, before).unwrap();
        assert_eq!(values(&app), expect, "{document}");
        for again in [document, &out(&app)] {
            assert_eq!(read(again, Mode::Apply, Some(&app)).unwrap(), app, "{again}");
        }
    }
}

#[test]
fn a_value_that_a_file_has_named_ends_with_its_line() {
    let (plain, named) = (file(None, None, None), file(Some(1.0), Some(15), None));
    let values = |app: &App| (app.resources.cpus_milli, app.checks.health[1].delay.0);
    let [old, new] = [Mode::Full, Mode::Apply].map(|mode| read(&plain, mode, None).unwrap());
    for (first, expect) in [(None, (100, 0)), (Some(&new), (100, 0)), (Some(&old), (1000, 15_000))] {
        let app = read(&named, Mode::Apply, first).unwrap();
        let again = read(&named, Mode::Apply, Some(&app)).unwrap();
        assert!(values(&app) == (1000, 15_000) && again == app && app.same_config(&old));
        assert_eq!(values(&read(&plain, Mode::Apply, Some(&again)).unwrap()), expect);
    }
}
