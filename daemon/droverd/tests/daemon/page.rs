//! A browser signs in to a real master, stays signed in by a cookie, and no other page makes use of that.

use crate::support::{Master, Reply, eventually, request, soon};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// What browsers send with each write of a page that came from this master. `support` sends `Host: m1`.
const OWN: [&str; 2] = ["Origin: http://m1", "Sec-Fetch-Site: same-origin"];

async fn new_token(master: &Master, name: &str, role: &str) -> String {
    let made = master.administer("POST /drover/v1/access", json!({ "name": name, "role": role }).to_string().as_bytes()).await;
    made.json()["token"].as_str().unwrap().to_owned()
}

async fn sign_in(master: &Master, body: Value, headers: &[&str]) -> Reply {
    master.ask("POST /drover/v1/session", headers, body.to_string().as_bytes()).await
}

/// The headers that the page sends after an answer that signed it in.
fn cookie(reply: &Reply) -> String {
    let set = reply.header("set-cookie").unwrap_or_else(|| panic!("no cookie: {reply:?}"));
    let key = reply.json()["key"].as_str().unwrap_or_else(|| panic!("no key: {reply:?}")).to_owned();
    format!("Cookie: theme=dark; {}\r\nDrover-Session-Key: {key}", set.split(';').next().unwrap())
}

#[tokio::test]
async fn a_cookie_stands_for_a_token_until_that_is_revoked() {
    let master = Master::start_with("", "").await;
    let token = new_token(&master, "anna", "admin").await;
    let reply = sign_in(&master, json!({ "token": token }), &OWN).await;
    assert_eq!((reply.status, &reply.json()["name"]), (200, &json!("anna")), "{reply:?}");
    let set = reply.header("set-cookie").unwrap();
    assert!(set.starts_with("drover-") && set.ends_with("; Path=/; HttpOnly; SameSite=Strict"), "{set}");
    assert!(!reply.text().contains(&token), "scripts do not get at it");
    let cookie = cookie(&reply);
    let who = master.ask("GET /drover/v1/whoami", &[&cookie], b"").await;
    assert_eq!((who.status, &who.json()["name"]), (200, &json!("anna")));
    // All that a task gets that listens on another port of this host.
    let (alone, key) = cookie.split_once("\r\n").unwrap();
    assert_eq!(master.ask("GET /drover/v1/whoami", &[alone], b"").await.status, 401);
    let in_query = format!("GET /drover/v1/whoami?session-key={}", key.rsplit_once(' ').unwrap().1);
    assert_eq!(master.ask(&in_query, &[alone], b"").await.status, 200);
    // A proxy that ends TLS on this machine speaks plain HTTP to the master.
    let set = sign_in(&master, json!({ "token": token }), &["Origin: https://m1"]).await;
    let set = set.header("set-cookie").unwrap();
    assert!(set.starts_with("__Host-drover-") && set.ends_with("; SameSite=Strict; Secure"), "{set}");

    // The token in a header goes before that of the cookie.
    let other = format!("Authorization: Bearer {}", new_token(&master, "ci", "viewer").await);
    assert_eq!(master.ask("GET /drover/v1/whoami", &[&cookie, &other], b"").await.json()["name"], "ci");
    let wrong = master.ask("GET /drover/v1/whoami", &[&cookie, "Authorization: Bearer drover-0"], b"").await;
    assert_eq!((wrong.status, wrong.header("set-cookie")), (401, None));

    let mut events = master.connect().await;
    events.write_all(&request("GET /drover/v1/events", &[&cookie, "Sec-Fetch-Site: same-origin"], b"")).await.unwrap();
    let mut begin = [0; 12];
    events.read_exact(&mut begin).await.unwrap();
    assert_eq!(&begin, b"HTTP/1.1 200");
    assert_eq!(master.administer("DELETE /drover/v1/access/anna", b"").await.status, 200);
    let _rest = soon("its streams end", events.read_to_end(&mut Vec::new())).await;
    let ended = master.ask("GET /v2/apps", &[&cookie], b"").await;
    assert_eq!(
        (ended.status, ended.header("www-authenticate")),
        (401, Some("Bearer realm=\"drover\"")),
        "no dialogue of the browser"
    );
    assert!(ended.header("set-cookie").unwrap().contains("Max-Age=0"), "{ended:?}");
}

#[tokio::test]
async fn only_the_page_writes_with_the_cookie() {
    let master = Master::start_with("", "").await;
    let token = new_token(&master, "anna", "admin").await;
    let cookie = cookie(&sign_in(&master, json!({ "token": token }), &OWN).await);
    let app = json!({ "id": "/a", "cmd": "true", "instances": 0 }).to_string();
    for (headers, status) in [
        (&["Origin: http://evil.example"][..], 403),
        (&["Origin: http://m1", "Sec-Fetch-Site: cross-site"], 403),
        (&["Origin: http://m1", "Sec-Fetch-Site: none"], 403),
        // Another port of this host is of the same site, but not of the same origin.
        (&["Origin: http://m1:31000"], 403),
        (&["Sec-Fetch-Site: same-origin"], 403),
        (&[], 403),
        (&["Origin: http://m1"], 201),
    ] {
        let headers = [&[cookie.as_str()], headers].concat();
        let reply = master.ask("POST /v2/apps", &headers, app.as_bytes()).await;
        assert_eq!(reply.status, status, "{headers:?}: {reply:?}");
    }
    // Typed into the address bar.
    assert_eq!(master.ask("GET /v2/apps", &[&cookie, "Sec-Fetch-Site: none"], b"").await.status, 200);
    assert_eq!(master.ask("GET /v2/apps", &[&cookie, "Sec-Fetch-Site: same-site"], b"").await.status, 403);

    // Nobody is signed in or out by another page.
    let foreign = sign_in(&master, json!({ "token": token }), &["Origin: http://evil.example"]).await;
    assert_eq!((foreign.status, foreign.header("set-cookie")), (403, None));
    assert_eq!(master.ask("DELETE /drover/v1/session", &["Sec-Fetch-Site: cross-site"], b"").await.status, 403);
    let out = master.ask("DELETE /drover/v1/session", &OWN, b"").await;
    assert_eq!((out.status, out.head.matches("Max-Age=0").count()), (204, 2), "{out:?}");
}

#[tokio::test]
async fn a_link_signs_in_once() {
    let master = Master::start_with("", "").await;
    let token = new_token(&master, "anna", "viewer").await;
    let bearer = format!("Authorization: Bearer {token}");
    let ask_for_link = async |token: &str| {
        master.ask("POST /drover/v1/session/links", &[&bearer], json!({ "token": token }).to_string().as_bytes()).await
    };
    let made = ask_for_link(&token).await;
    assert_eq!(made.status, 201, "{made:?}");
    assert!(!made.text().contains(&token));
    let link = made.json()["link"].as_str().unwrap().to_owned();
    let secret = link.strip_prefix(&format!("http://{}/ui/#link=", master.api)).unwrap_or_else(|| panic!("{link}"));
    let (first, second) =
        tokio::join!(sign_in(&master, json!({ "link": secret }), &OWN), sign_in(&master, json!({ "link": secret }), &OWN));
    let mut both = [first, second];
    both.sort_by_key(|reply| reply.status);
    assert_eq!(both.each_ref().map(|reply| reply.status), [200, 401], "{both:?}");
    assert_eq!(master.ask("GET /drover/v1/whoami", &[&cookie(&both[0])], b"").await.json()["name"], "anna");
    assert_eq!((both[1].json()["code"].as_str(), both[1].header("set-cookie")), (Some("D1020"), None), "{both:?}");

    assert_eq!(ask_for_link("drover-0").await.status, 422, "a link is for a token that counts");
    for (body, status) in [
        (json!({ "link": "" }), 401),
        (json!({ "token": "drover-0" }), 401),
        (json!({ "token": token, "link": secret }), 422),
        (json!({}), 422),
        (json!(token), 422),
        (json!({ "token": "x".repeat(5000) }), 400),
    ] {
        let reply = sign_in(&master, body.clone(), &OWN).await;
        assert_eq!((reply.status, reply.header("set-cookie")), (status, None), "{body}: {reply:?}");
    }
}

/// Only the leader knows the link.
#[tokio::test]
async fn a_link_signs_in_at_every_master() {
    let leader = Master::start_with("", "").await;
    let follower = leader.join("m2").await;
    let token = new_token(&follower, "anna", "viewer").await;
    let made = follower.administer("POST /drover/v1/session/links", json!({ "token": token }).to_string().as_bytes()).await;
    let link = made.json()["link"].as_str().unwrap().to_owned();
    let (address, secret) = link.split_once("/ui/#link=").unwrap();
    assert_eq!(address, format!("http://{}", leader.api));
    let signed_in = sign_in(&follower, json!({ "link": secret }), &OWN).await;
    assert_eq!(signed_in.status, 200, "{signed_in:?}");
    for master in [&leader, &follower] {
        assert_eq!(master.ask("GET /drover/v1/whoami", &[&cookie(&signed_in)], b"").await.json()["name"], "anna");
        let again = sign_in(master, json!({ "link": secret }), &OWN).await;
        assert_eq!((again.status, again.json()["error"].as_str()), (401, Some("this link is not valid")), "{again:?}");
    }
}

#[tokio::test]
async fn the_page_is_for_everybody_and_a_closed_tab_holds_no_stream() {
    let master = Master::start("").await;
    let page = master.ask("GET /ui/apps", &["Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate"], b"").await;
    assert_eq!((page.status, page.header("x-content-type-options")), (200, Some("nosniff")), "a link from elsewhere: {page:?}");
    assert!(page.text().contains("/ui/-/"), "{page:?}");
    let mut tab = master.connect().await;
    tab.write_all(&request("GET /drover/v1/events", &[], b"")).await.unwrap();
    tab.read_exact(&mut [0; 12]).await.unwrap();
    let streams = async || master.metric("drover_master_event_subscribers").await;
    eventually("the tab has a stream", async || (streams().await == 1.0).then_some(())).await;
    drop(tab);
    eventually("the stream ends", async || (streams().await == 0.0).then_some(())).await;
}
