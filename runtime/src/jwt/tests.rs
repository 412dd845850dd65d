use super::*;
use crate::fetch::{BYTES_MAX, fetch};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// An RSA key, and a token that `openssl` signed with it: issuer <https://login.example.org>, audience `trandb`, user ada, expiry 2000 s.
const MODULUS: &str = "\
xkmNGohfPPRZcr_r1_c9c-L_pf8ZPpu_DSTZ5SmepTQMM6c6-sLB-Y_xrM7xrrrVFI-XCczfHBJC8UzAnmicSpz9TC5qFJgGfH0SwspFbIeQF_\
7cZtoPPbpwU0frAwoPrxkjAkk38MowC62qMK5fySy-hQft4ZO0drhR-pR_B8VnmfjMiNOubd9si1igdTV7C7kbzgOBxgYaS84k3WBMVRH-J2TJ\
Jtr77SD2dIeplBBnA2HCGAt3wAkw5dVj49_SSV337mu0hpo8ovfpO-IsjaolyH9Fm-fmrxBw3ZeRP-JRA4WttzL3QilrgG9ArJ0l-BZvLh5RA2\
3hkt4gZb3zGw";
const TOKEN: &str = "\
eyJhbGciOiJSUzI1NiIsImtpZCI6Im9uZSJ9.eyJpc3MiOiJodHRwczovL2xvZ2luLmV4YW1wbGUub3JnIiwiYXVkIjpbInRyYW5kYiIsIm90a\
GVyIl0sInN1YiI6ImFkYSIsImV4cCI6MjAwMH0.i59X19cdf87GXPUcRa6F0dioG5UEk_ysQn8eFwH-aleDQfsTNa4NUyK0eQ3QwUoBSzkhcvk\
KewAgemtJjaQRY83CIOhOjKQfeZTB7tK_4plb75FBRCz80Af4EFVSl-a3QZRS19f8Ym6AErMwz3UF2yAr2h7o56Z3DGSgAaMPB5hIdSOZtV_D_\
RMB2__3UeTdm8yK2IPa9h2mHHm1SA5J9ThizsSVxUhBlUAzXo3pTAI8FN4PJwxSML-lUTON_nVaMI3agSr4s09_RkLJq-sd0NA0ngvCsm8y23W\
elaklVwRjZQs6v9eaIvXYTBgC53NMWa4ngL68IoTVBe2vOAzfIg";

fn config(keys_file: &Path) -> JwtConfig {
    JwtConfig {
        keys_file: keys_file.to_owned(),
        issuer: "https://login.example.org".to_owned(),
        audience: "trandb".to_owned(),
        ..JwtConfig::default()
    }
}

/// An issuer with one key of each type, and a function that signs tokens.
fn issuer(folder: &Path) -> (Issuer, impl Fn(&Value, &Value) -> String) {
    let random = SystemRandom::new();
    let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
    let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key");
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).expect("a key");
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let keys = json!({ "keys": [
        { "kty": "RSA", "kid": "one", "use": "sig", "n": MODULUS, "e": "AQAB" },
        { "kty": "EC", "kid": "two", "crv": "P-256", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y) },
        { "kty": "oct", "kid": "three", "k": "AAAA" },
    ] });
    let file = folder.join("keys.json");
    std::fs::write(&file, keys.to_string()).expect("is written");
    let sign = move |header: &Value, claims: &Value| {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(header), part(claims));
        let signature = pair.sign(&random, text.as_bytes()).expect("signs");
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    };
    (Issuer::open(&config(&file)).expect("keys").expect("configured"), sign)
}

#[tokio::test]
async fn only_valid_tokens_identify_a_user() {
    let folder = tempfile::tempdir().expect("a folder");
    let (issuer, sign) = issuer(folder.path());
    let ada = VerifiedIdentity { user: "ada".to_owned(), ends_ms: 2_000_000 };
    assert_eq!(issuer.check(TOKEN, 1_999_999).await, Ok(ada));
    assert!(issuer.check(TOKEN, 2_000_000).await.is_err_and(|why| why.contains("has expired")));
    let forged = TOKEN.replacen("eyJpc3Mi", "eyJpc3Nj", 1);
    assert!(issuer.check(&forged, 0).await.is_err_and(|why| why.contains("no key")));

    let header = json!({ "alg": "ES256", "kid": "two" });
    let claims =
        json!({ "iss": "https://login.example.org", "aud": "trandb", "sub": "bob", "exp": 100.5, "nbf": 30 });
    let bob = VerifiedIdentity { user: "bob".to_owned(), ends_ms: 100_500 };
    assert_eq!(issuer.check(&sign(&header, &claims), 1000).await, Ok(bob));
    let with = async |claim: &str, value: Value| {
        let mut claims = claims.clone();
        claims[claim] = value;
        issuer.check(&sign(&header, &claims), 1000).await.expect_err("refused")
    };
    for (claim, value, words) in [
        ("iss", json!("https://other.example.org"), "issuer is not"),
        ("aud", json!(["other"]), "audience does not include"),
        ("aud", Value::Null, "audience does not include"),
        ("exp", json!("never"), "has expired"),
        ("exp", Value::Null, "has expired"),
        ("nbf", json!(62), "not valid yet"),
        ("nbf", json!("soon"), "not valid yet"),
        ("sub", json!(7), "no claim sub"),
    ] {
        let why = with(claim, value).await;
        assert!(why.contains(words), "{claim}: {why}");
    }
    for header in [
        json!({ "alg": "none" }),
        json!({ "alg": "ES256", "kid": "two", "crit": ["exp"], "exp": 1 }),
        json!({ "alg": "HS256", "kid": "three" }),
        json!({ "alg": "RS256", "kid": "two" }),
        json!({ "alg": "ES256", "kid": "one" }),
    ] {
        assert!(issuer.check(&sign(&header, &claims), 1000).await.is_err(), "{header}");
    }
    for text in ["", "a.b", "a.b.c", "..", "trandb-token"] {
        assert!(issuer.check(text, 0).await.is_err(), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn key_file_is_reloaded_without_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let (issuer, _) = issuer(folder.path());
    let file = folder.path().join("keys.json");
    for (text, is_good) in [("damaged", true), (r#"{"keys": []}"#, false)] {
        std::fs::write(&file, text).expect("is written");
        let written = SystemTime::UNIX_EPOCH + Duration::from_secs(text.len() as u64);
        std::fs::File::options()
            .write(true)
            .open(&file)
            .and_then(|file| file.set_modified(written))
            .expect("is set");
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(issuer.check(TOKEN, 0).await.is_ok(), is_good, "{text}");
    }
    assert!(Issuer::open(&config(&folder.path().join("nowhere"))).is_err());
}

/// Responds to each request with the current entry of `pages` for its path.
async fn serve(listener: TcpListener, pages: watch::Receiver<Value>) {
    loop {
        let (mut stream, _) = listener.accept().await.expect("a client");
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.expect("a request"));
        }
        let request = String::from_utf8(request).expect("text");
        let path = request.split(' ').nth(1).expect("a path").to_owned();
        let page = pages.borrow().get(&path).map(Value::to_string);
        let (status, page) = page.map_or(("404 Not Found", String::new()), |page| ("200 OK", page));
        let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{page}", page.len());
        stream.write_all(answer.as_bytes()).await.expect("is written");
    }
}

#[tokio::test]
async fn keys_are_fetched_from_the_issuer() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_, sign) = issuer(folder.path());
    let set: Value =
        serde_json::from_slice(&std::fs::read(folder.path().join("keys.json")).expect("keys")).expect("JSON");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = format!("http://{}/login", listener.local_addr().expect("bound"));
    let (pages, current) = watch::channel(json!({}));
    tokio::spawn(serve(listener, current));

    let config = JwtConfig { issuer: address.clone(), audience: "trandb".to_owned(), ..JwtConfig::default() };
    let issuer = Issuer::open(&config).expect("an issuer may be away").expect("configured");
    let claims = json!({ "iss": address, "aud": "trandb", "sub": "bob", "exp": 100 });
    let token = sign(&json!({ "alg": "ES256", "kid": "two" }), &claims);
    let refused = issuer.check(&token, 0).await.expect_err("there are no keys");
    assert!(
        refused.contains("404") && refused.contains("/login/.well-known/openid-configuration"),
        "{refused}"
    );

    let described = |issuer: &str, keys: &Value| {
        let discovery = json!({ "issuer": issuer, "jwks_uri": format!("{address}/keys") });
        json!({ "/login/.well-known/openid-configuration": discovery, "/login/keys": keys })
    };
    let later = async || advance(Duration::from_secs(10)).await;
    pages.send_replace(described("https://other.example.org", &set));
    assert!(
        issuer.check(&token, 0).await.is_err_and(|why| why.contains("404")),
        "it is not asked at once again"
    );
    later().await;
    assert!(issuer.check(&token, 0).await.is_err_and(|why| why.contains("another issuer")));

    // The issuer rotates its keys: the new one is accepted immediately, and the old one is rejected.
    pages.send_replace(described(&address, &json!({ "keys": [] })));
    later().await;
    assert!(issuer.check(&token, 0).await.is_err_and(|why| why.contains("no key")));
    pages.send_replace(described(&address, &set));
    later().await;
    assert_eq!(issuer.check(&token, 0).await.expect("signed").user, "bob");

    // While fetches fail, the keys are trusted for a day.
    pages.send_replace(json!({}));
    advance(Duration::from_secs(23 * 3600)).await;
    assert!(issuer.check(&token, 0).await.is_ok());
    advance(Duration::from_secs(3600)).await;
    assert!(issuer.check(&token, 0).await.is_err_and(|why| why.contains("cannot be fetched")));
}

async fn advance(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_hanging_issuer_does_not_delay_tokens_of_known_keys() {
    use futures_util::FutureExt;
    let folder = tempfile::tempdir().expect("a folder");
    let (_, sign) = issuer(folder.path());
    let set: Value =
        serde_json::from_slice(&std::fs::read(folder.path().join("keys.json")).expect("keys")).expect("JSON");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("is set");
    let address = format!("http://{}", listener.local_addr().expect("bound"));
    let discovery = json!({ "issuer": address, "jwks_uri": format!("{address}/keys") });
    let (_pages, current) =
        watch::channel(json!({ "/.well-known/openid-configuration": discovery, "/keys": set }));
    let accepting = TcpListener::from_std(listener.try_clone().expect("a copy")).expect("a listener");
    let server = tokio::spawn(serve(accepting, current));

    let config = JwtConfig { issuer: address.clone(), audience: "trandb".to_owned(), ..JwtConfig::default() };
    let issuer = Issuer::open(&config).expect("opens").expect("configured");
    let claims = json!({ "iss": address, "aud": "trandb", "sub": "bob", "exp": 100 });
    let [known, unknown] = ["two", "new"].map(|kid| sign(&json!({ "alg": "ES256", "kid": kid }), &claims));
    assert!(issuer.check(&known, 0).await.is_ok());

    // The port stays open, but requests get no response.
    server.abort();
    advance(Duration::from_secs(10)).await;
    let mut waiting = std::pin::pin!(issuer.check(&unknown, 0));
    assert!(waiting.as_mut().now_or_never().is_none(), "it asks the issuer");
    assert!(issuer.check(&known, 0).now_or_never().is_some_and(|checked| checked.is_ok()));
}

#[tokio::test]
async fn fetch_limits_the_size_and_requires_tls() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = format!("http://{}", listener.local_addr().expect("bound"));
    // The quotes around a JSON string count toward the size.
    let text = |bytes: usize| "x".repeat(bytes - 2);
    let (_pages, current) = watch::channel(json!({ "/most": text(BYTES_MAX), "/more": text(BYTES_MAX + 1) }));
    tokio::spawn(serve(listener, current));
    assert_eq!(fetch(&format!("{address}/most")).await.expect("just fits").len(), BYTES_MAX);
    assert!(fetch(&format!("{address}/more")).await.is_err_and(|why| why.contains("/more")));
    for plain in ["http://login.example.org/", "ftp://127.0.0.1/", "localhost"] {
        assert!(fetch(plain).await.is_err(), "{plain}");
    }
    assert!(fetch("http://login.example.org/").await.is_err_and(|why| why.contains("https://")));
}
