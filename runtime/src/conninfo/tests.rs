use super::{ConnInfo, SslMode};

#[test]
fn both_syntaxes_give_the_same_options() {
    let url = ConnInfo::parse("postgres://ann:a%20%27b?@one:1,[::1]/shop?ssl=true").unwrap();
    let pairs =
        r"user=bob user = ann password='a \'b?' host=one,::1 port=1, dbname=sh\op sslmode=require options=''";
    assert_eq!(url.options, ConnInfo::parse(pairs).unwrap().options);

    let addresses: Vec<String> = url.servers().unwrap().into_iter().map(|server| server.address).collect();
    assert_eq!(addresses, ["one:1", "[::1]:5432"]);
    assert_eq!(url.ssl_mode(), SslMode::Require);
}

#[test]
fn errors_do_not_quote_the_string() {
    for text in [
        "password=a secret",
        "password=a secret=b",
        "password='secret",
        "sslmode= password=secret",
        "postgres://ann:a@secret@host",
        "postgres://ann:1/secret@host",
        "postgres://ann:secret",
        "postgres://ann:%secret@host",
    ] {
        assert!(!ConnInfo::parse(text).unwrap_err().to_string().contains("secret"), "{text}");
    }
}

#[test]
fn random_strings_are_rejected_or_survive_a_round_trip() {
    let pieces: Vec<&str> = "host=|port=|password=|=| |'|\\|é|1|,|:|@|/|?|&|%|%41|[|]".split('|').collect();
    let (mut seed, mut accepted) = (1_u64, 0);
    for round in 0..20_000 {
        let mut text = ["postgres://", "user="][round % 2].to_owned();
        for _ in 0..round % 9 {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            text += pieces[(seed >> 33) as usize % pieces.len()];
        }
        if let Ok(info) = ConnInfo::parse(&text) {
            assert_eq!(ConnInfo::parse(&info.to_key_values()), Ok(info), "{text}");
            accepted += 1;
        }
    }
    assert!(accepted > 1000);
}
